// Package walk runs a small cluster one step at a time: a few nodes with one partition, a
// compare-and-swap register in place of the meta servers, disks that can stall for any time, and
// messages that are lost, duplicated, or delayed across restarts. The steps come from a script
// (testdata/group of package consensus), or an Explorer draws them. One sequence of drawn steps is
// a history, and the histories of one seed are a session.
//
// # Purpose
//
// A simulation of a whole cluster spends nearly all its time on routine work of clients, beacons
// and logs. Most rules of the protocol guard against faults that need five or ten events in the
// right order, for example an ask (a request for a new configuration) that reaches meta after its
// sender has restarted. Here a history costs a fraction of a millisecond, and situations.go inserts
// such sequences at random places between random steps.
//
// Package driver controls the lifecycle of each replica, as on servers. tasks.go implements the
// steps of its tasks, and a fault may occur between any two.
//
// In one history of sixteen, each node also runs the servers' log, package mutlog, on a disk in
// memory that fails, tears writes and loses power (wal.go). Such a history costs as much as five
// others.
//
// # Checks
//
// ledger.go checks these invariants during and after every step: all nodes commit the same
// sequence; every committed mutation is on the disk of every member in the register; a read shows
// all writes that were acknowledged or read before; no node reads while a later primary acts, after
// its lease, or under a lower ballot than it has seen; an acknowledgement promises nothing that a
// restart would forget; no healthy node is replaced; after a crash, a log has all that it reported
// as durable. A broken rule violates them long before it loses data. In the end all faults heal,
// and the group must settle and accept writes. In some histories one fault never ends (outage.go):
// wherever possible, the group must serve and rebuild without the affected node.
//
// Seeds with the bit Rollbacks also restore disks from snapshots and lose logs. rollback.go checks
// that no acknowledged write is lost while an intact member takes part, and that otherwise every
// replica which holds lost writes ends in quarantine, and no other.
//
// Seeds with the bit Checksums have history checksums. Some of their histories restore any snapshot
// at any time; branches.go checks that members with different histories never serve together.
//
// The same seed gives the same session. A failure is reported as the shortest script that was found
// for it.
package walk
