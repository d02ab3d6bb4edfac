// Package txnsim runs package txn as shipped, in virtual time and from one seed. Replication is a
// model (group.go, primary.go): uncommitted tails survive on secondaries and can come back, and
// deposed primaries keep serving. Requests reach the Partition as in a server (serve.go).
//
// Every value is a list of appends with a balance, so one history serves both workloads, bank and
// list-append. Clients mix transactions with plain reads and writes of the same few keys. In a
// third of the runs, transactions read some of their keys in further rounds, often with further
// locks, or lock whole partitions. In others, records expire at a fixed interval, or clients
// reserve their keys.
//
// A run has no faults, isolated failovers, or a storm of all faults. Any run may split its table,
// and restores copies of it. The checkers have these names:
//
//	serial     the history is strictly serializable
//	once       an append takes effect once if it is acknowledged, and never after a definite failure
//	bank       every audit finds the initial sum
//	order      the pipelined writes of a client keep their order
//	abandoned  no transaction gets its locks after a long wait during which its client has left
//	restore    every transaction is whole or absent in a restored table
//	live       requests end in time, no lock wait expires without faults, and all keys are usable
//	           within a second of an isolated failover
//	rest       no lock, record or memory is left, and every callback was called once
package txnsim
