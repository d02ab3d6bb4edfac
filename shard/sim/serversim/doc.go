// Package serversim runs random workloads, faults and operations on the shipped servers, in a
// cluster of package simcluster, and checks only what clients can see.
//
// A seed draws the cluster, its limits, the layouts of its tables, and some of the workloads, faults
// and operations (settings.go). The run has a storm, a recovery, a calm phase under the same load,
// the audits, and a rest without clients (run.go).
//
//	pipelines.go, observer.go   Redis pipelines with SELECT, MULTI, WATCH and scripts, by two users
//	leases.go                   keys that are renewed, read and deleted around their deadline
//	native.go                   Get, Range, Txn and Update on the same keys; transfers among hot keys
//	queue.go, walker.go         blocking commands; SCAN, KEYS, DBSIZE and FLUSHDB
//	pushes.go, collections.go   client caches, messages and notifications; large keys
//	records.go, dialogues.txt   the other native operations and Redis commands, with known results
//	hoarder.go                  idle connections that hold memory, beside a small budget
//	fulldisk.go                 deletes while disks have only their reserve left
//	amplify.go                  transactions whose replies need a reservation
//	localreads.go               in half of the seeds, reads at all members, and long leases
//	faults.go, operations.go    faults of servers, links and disks; changes of tables
//
// To add a feature, add a command to commandKinds, or a function to otherWorkloads, allFaults or
// allOperations. That changes the meaning of all seeds, so record those of the planted bugs again.
//
// # Checkers
//
//   - serial: the history is strictly serializable, with the end of each lease as a write, and with
//     the reads after a WATCH as part of the transaction (history.go, check.go).
//   - order: it stays so with the order that the manual promises within a connection.
//   - database: a write takes effect in the table that was selected before it.
//   - once: an acknowledged write is executed once and gets the reply of that execution, and a
//     refused one is not executed. No job or message is repeated.
//   - expiry: a key ends neither before its deadline nor after it.
//   - abandoned: no failover lets the write of a client that has left undo its later one.
//   - walk: a scan misses no key, and KEYS, DBSIZE and FLUSHDB are exact.
//   - cache: no stale entry stays in a client's cache.
//   - stores: check_replicas finds the replicas equal, and check_keys the keys well-formed.
//   - error: every error and every closed connection is documented for a fault of the run
//     (client.go). A client that has only half-closed gets all replies.
//   - progress: no request hangs, the cluster recovers, and in the calm phase every request succeeds
//     and every expiry is reported, beside steady contention. The last server serves reads.
//     Secondaries answer most reads of keys that are neither being written nor about to expire.
//   - rest: no lock, call, waiter, connection, read lease, reserved byte or goroutine is left.
//
// # Replays
//
// A seed fixes the settings, and the random choices of each client and injector. It does not fix
// the order of maps and of runnable goroutines, or the servers' own random numbers. So two runs of a
// seed drift apart, and a failure may need several runs to appear again. Its report has the
// offending operations, the faults and the servers' logs.
package serversim
