// Package txn commits a transaction atomically across the partitions of a table: two-phase locking
// and two-phase commit with presumed abort. It is pure. A Partition is the state of one primary,
// and reaches the world only through its Host. Reads, writes and results pass through it unread.
//
// # Protocol
//
// The partition that takes the client's request, the home, coordinates.
//
//  1. Lock. Each partition locks its hashes in memory, and returns a token and the records that the
//     transaction reads, once its earlier writes of them are committed.
//  2. Evaluate, at the home. It may ask for further records under the locks, and for further locks.
//  3. Prepare. Every other partition replicates an intent: its locks, its effects and the home.
//  4. Decide. One mutation at the home has its own effects, the client's receipt and the decision,
//     which lists the participants. The transaction takes effect when that mutation commits.
//  5. Commit. Each participant replaces its intent by the effects, and unlocks. When all have
//     acknowledged that, the home deletes the decision.
//
// A transaction without writes replaces steps 3 to 5 by a confirmation: each partition still has
// the lock, and its lease. It needs no mutation.
//
// Locks are granted in the order of arrival, except that a transaction may pass younger ones. A
// coordinator waits for a lock only while it holds none in a later partition, so nothing deadlocks.
// A further lock never waits: if it is taken, the next attempt requests it with the others.
// Other writes queue with the locks. Other reads wait only for intents, because no transaction is
// decided before it has all of them.
// Expiry adds a rule to that (expiry.go), and a client may keep its locks briefly (reservation.go).
//
// # Recovery
//
// A new primary loads its intents and decisions before it serves. A participant asks the home about
// every lock that has lasted for a while. It gives up a lock without an intent unless the home
// says that the transaction runs; the token then fails a later prepare. An intent ends only with
// the home's answer.
//
// A secondary keeps an uncommitted tail until another mutation replaces it, so a decision that the
// present primary lacks can come back after a further failover. Three rules follow:
//
//   - The absence of a record is reported only after a later mutation has committed. That replaces
//     every such tail, and proves that the reporting replica is the primary. It applies to a
//     missing decision (abort), and to a missing intent (the acknowledgement of a commit).
//   - Partitions that are only read prepare too. Their locks then last until the decision is
//     certain, and a new primary may answer reads without a mutation of its own.
//   - A step with an unknown outcome closes the Partition.
//
// A group that has too few members for new writes still ends its intents, and still proves that a
// decision is missing, so that the last copy of a table can be read. It acknowledges no commit and
// deletes no decision, so the outcome stays on record for the other copies.
//
// # Splits and restores
//
// Both halves of a split keep all intents and decisions, and each applies its own share of the
// effects. An acknowledgement names the partition count, so the home learns of the other half. The
// home is known by its index, which stays with the lower half.
//
// Messages carry timestamps, and later mutations get later ones. So the logs of a table up to any
// timestamp, like a backup's cut, are a state after a crash, which recovery completes. A
// timestamp from the far future fails an undecided transaction, so that it does not spread through
// the table. A decided transaction adopts it, because a cut would otherwise tear the transaction.
// Apart from expiry, no other rule involves the wall clock.
//
// # The driver's duties
//
//  1. Create a Partition when the replica becomes the primary and when its partition count changes,
//     and close the previous one first. Replace one that has closed itself.
//  2. Ask Admits before every other read or write, unless Idle. Pass the admitted writes and the
//     steps to the log in one order.
//  3. Hold steps back while a split holds writes, and drop them if the Partition closes meanwhile.
//  4. Apply only those effects of an intent whose keys belong to the partition.
//  5. Have a read judge expiry by the time of its admission, or else ask OverdueSince. For a read
//     of the whole partition, that is the time at which it has asked Admits.
//  6. Show no expiry before a new primary has committed a mutation: a decision in a tail may have
//     found the record alive.
package txn
