// Package walk leads a small cluster one step at a time: a handful of nodes with one partition, a
// register in the place of meta, disks that take as long as somebody wants, and mail that is lost,
// doubled, or held back over restarts. Scripts say what happens (testdata/group of package
// consensus), or an Explorer draws it.
//
// # Why it is there beside whole clusters
//
// A whole cluster in virtual time spends nearly all of it on clients, beacons and logs that do what
// they always do. The faults that most rules of the protocol are made for need five or ten events
// in the right order, for example an ask that meta hears of when its asker has started anew. Here a
// history costs a fraction of a millisecond, and situations (situations.go) bring such orders about
// on purpose, at random places between random steps.
//
// What becomes of a replica on its node, package driver decides here as on servers: tasks.go has
// the steps, and something may happen between any two.
//
// In one history of sixteen each node has the log that servers have as well, package mutlog on a
// disk in memory that fails, tears writes and loses power (wal.go). It costs as much as five
// others.
//
// # What is checked
//
// After every step, ledger.go: there is one history; what anybody has committed is on the disk of
// every member that the register names; reads show whatever was acknowledged or shown before;
// nobody reads beside a primary that acts, after a lease, or under a lower ballot than it has heard
// of; an acknowledgement promises nothing that a restart would forget; nobody who is well is
// replaced; a log has after a crash what it said was durable. These hold before anything is lost,
// so that a broken rule shows up long before its worst case does. In the end everything heals, and
// the group must come to rest and take writes. In a share of the histories one fault never ends
// (outage.go): the group must serve and rebuild without the node concerned wherever that is possible.
//
// Seeds with the bit Rollbacks also restore disks from snapshots and lose logs. rollback.go checks
// that no acknowledged write is lost while an intact member takes part, and that otherwise every
// replica which holds lost writes ends in quarantine, and no other.
//
// Seeds with the bit Checksums have history checksums. Some of their histories restore any snapshot
// at any time; branches.go checks that members with different histories never serve together.
//
// The same seed is the same session. A failure is told as the shortest script that was found for
// it, which can go into testdata as it is.
package walk
