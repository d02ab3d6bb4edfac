// Package consensus is PacificA as a pure state machine: one Replica per partition and node, driven by Step(event) and
// answering with effects. It reads no clock, starts no goroutine, does no I/O and calls no cgo, so the same code runs in a
// daemon and in a simulator. It imports proto, invariant and plantedbug only; bytes of
// mutations pass through it unread.
//
// # The protocol in a page
//
// A group is one primary and its secondaries. Who they are is written in meta's register, a configuration with a ballot; it is
// changed only by compare-and-swap on the ballot, and as a rule only a member asks. Data never
// passes through meta.
//
// The primary numbers mutations with decrees and sends each as a prepare to every secondary. A mutation is committed once it is
// durable in every member's log, in decree order. The commit point rides on later prepares. So committed(secondary) is a prefix
// of committed(primary), which is a prefix of prepared(any member): whoever becomes primary has everything that was ever
// committed, and at most some mutations more, which it prepares again under its own ballot.
//
// A member never acts under a lower ballot than it knows; the configuration of a higher one it takes over from whoever is the
// primary in it. What it had prepared under lower ballots and not committed it keeps: a prepare of the same mutation confirms it,
// a prepare of another one under the same decree replaces it and everything behind it. To drop more would be wrong, because it
// may be committed and the copy may be the last one by tomorrow. That a commit point covers such a
// mutation it believes only once the register has spoken to it: a deposed primary may take a new
// replica for the member that was there before.
//
// Reads are answered by the primary, from committed state. It has to know that nobody took its place: it needs a lease
// from the node of every secondary (see Leases), each secondary's confirmation in the present term of that lease, and all that
// it found when it became primary committed. A secondary takes the place of its primary only after every lease it granted has
// ended, and from its ask on does not confirm the old one. A secondary that becomes primary without having asked (it was told
// to, or asked before a crash that it does not remember) waits until the one it had confirmed knows, or its leases have ended.
// This outlives a replica that is closed, since the leases of its process go on; so does its
// ballot, for one that begins with nothing in its place.
//
// While a change of the configuration is asked for, it may have happened: the old members and the asked ones all count, for
// commits and for leases. After a restart nothing that was in memory counts: a primary takes a new ballot, a secondary confirms
// nobody of whom it has not heard, a node accuses nobody for one grace. A replica without a ballot on
// disk confirms no primary yet, which therefore keeps pinging it.
//
// Who is to become a member learns first, and is promoted when it has all that is committed. What a
// learner has acknowledged may be why its primary asks for its promotion, so nothing takes that
// back before the ballot has moved, neither a checkpoint, late or after a restart, nor a new
// beginning. A primary that waits for a former one promotes nobody, since the new member would not
// know whom to wait for. A learner stays invited until it answers beacons, or it would be promoted
// and removed again.
//
// # Read leases
//
// A secondary's log has every committed write while it is a member, and a read lease is the promise
// that nothing commits without it. The lease counts from its request, with the allowance for
// drift, and ends with its ballot or when its ID is released. It is accepted only by a secondary
// that has had all that the primary had prepared at a grant, which a rolled-back disk would lack.
// Package localread has the rules for the keys that such a secondary may answer for.
//
// The primary grants a read lease only if its own leases last longer, and every member has
// confirmed that it expects read leases. It asks for no change and marks no split before they have
// all ended, and grants none while it wants a change or has asked for one. It revokes them, so it
// waits only for a holder that is unreachable.
//
// A change that the primary has not asked for holds all commits until its read leases have ended.
// A successor that waits for the end of the primary's leases has thereby waited for them. One that
// learns from a message that the primary has stopped waits for the length of a read lease, unless
// the primary has reported their end.
//
// # Disks that were rolled back
//
// A disk that was restored from a snapshot, or lost its log, looks like one after a crash, so a
// replica that was read from a disk is not trusted to have what it acknowledged. As a secondary it
// is trusted once it holds all that its primary had prepared after the restart. If the commit point
// is beyond its log instead, it applies nothing and has itself removed, to learn the rest. As a
// primary it takes a new ballot, whichever its disk has. It then serves nothing until every member
// has told it the end of its log, and hands the lead to one that is ahead. Its own log must be
// durable by then. Until a member has answered, it ignores proposals to remove it.
//
// A member that does not answer is removed as usual, and may have had more. So the primary and its
// members durably record a resumption, its ballot and last decree, before it serves. Learners store
// the resumptions too, and each replica the last ballot that it followed. A replica that left
// before a resumption and has committed beyond it holds writes that the group lost: it is
// quarantined instead of being overwritten or discarded. Its uncommitted mutations beyond a
// resumption may have been acknowledged too, but any power failure leaves some, so they are only
// saved for an operator before the replica learns or is discarded.
//
// # History checksums
//
// Once the cluster version allows it, every mutation carries a checksum of the history up to it, and
// the ballot under which it was proposed. The store keeps that of its decree, so it travels with
// checkpoints and splits. A log that does not continue its store is not replayed.
//
// A follower compares every prepare, commit point and ping with its own history. It applies its tail
// only as far as that has matched. If its committed history differs, is longer than the primary's, or
// was left out by a resumption, it is quarantined. The primary in turn counts only answers that match
// its history. So members with different histories never serve together.
//
// Of the members that a restarted primary hears, the one whose last mutation has the highest ballot
// is ahead, and among equals the longest. A trusted member that differs is ahead in any case.
// Resumptions still decide about a copy that is older than the primary's log, which no checksum can
// be compared with; they include that ballot.
//
// Beside an intact member, a rollback can do harm in two cases only. If a deposed primary still
// runs, unaware, when the disk of its successor is rolled back, it may serve again for a moment. And
// a write that was committed after a failover, but never acknowledged, loses against a snapshot with
// a later proposal, if no write has followed.
//
// # A register that was rolled back
//
// Meta state from a snapshot may name a member that the group has long gone on without. Where meta
// cannot rule that out it skips ballots, see proto.BallotGap. A primary under such a ballot records a
// resumption as after a restart, so that a replica of the later group is quarantined when it returns.
// A configuration that gives a known ballot to another primary is ignored.
//
// # Progress
//
// A write needs every member, so the primary has a secondary removed that is lost, and one that is
// much slower than the others unless the group would be too small to write without it. A past
// delay is no reason: a write must be waiting for the slow secondary at its removal. A member that
// reaches too few others waits for one grace before it asks for anything, so that a majority goes on
// first. A hand-over that cannot complete is given up before it is asked for. Commits wait for a
// learner only briefly. A learner that is lost, or cannot install checkpoints, is given up and
// reported, so that the log is released and meta can choose another node. A checkpoint that could not
// be made is tried again.
//
// A learner that meta has proposed as a standby is fed but not promoted, unless the group has too
// few members to write. It is given up when another node has taken its place. Meta itself may
// exchange a secondary with a primary that cannot hand over; the new primary then waits like any
// that has not asked. A deposed primary keeps telling its successor for a grace that it has
// stopped, without waiting for a ping. A member that keeps a new primary from committing, and so
// from feeding a learner, is removed after a grace.
//
// # Splits
//
// The primary of a partition that is split marks a decree when no write is on its way. Until every
// member has made its replica of the child, out of exactly what is committed up to there, writes
// wait; what was ordered before does not touch that replica. Only then the register is asked to
// take the child in, which it does under the ballot of the parent that the mark was put under. From
// that ask on the parent serves no keys of the child until it has been granted, or cannot be any
// more because the ballot has moved. See package split.
//
// # The driver's duties
//
// Package driver decides what becomes of a replica: who may use its store, and when that is replaced,
// moved, closed or given up. The log forgets a replica that closes, or that failed, only when all
// that it has of it is in the store or beside it. A new replica is made when the log has durably
// forgotten the one before it. What was beside a store stays until the log has it durably again. A
// replica that cannot be opened without its log does not close before that. What the log says while
// a replica moves to another disk is told when it is back, and what the register says while it
// closes when it has closed. Every step of a task and every duty of driver.Host is needed.
//
//  1. Create a Replica when the store is open and the log is replayed: the store has applied the log up to the highest commit
//     point found there; the rest is Restored.Log. Restored.Ballot is the highest ballot made durable. Then Attach it to the
//     leases of its loop and say SetMembers.
//  2. Give every Event the time, of a clock that goes on while the machine sleeps. A tick is due every
//     50 to 100 ms, unless the replica is Calm and Leases.Standing is what it was. Before
//     EventConfigure with a new ballot, make the ballot durable; make one of Effects.Persist durable
//     and report it, and likewise the lineage after Effects.SaveLineage.
//  3. Append: write the mutation to the shard log, at once and in order. A mutation whose decree was appended before replaces it
//     and everything behind it, and has a higher ballot. Report EventLogSynced, with the ballot of the last record, when it is
//     durable; EventLogFailed when it may never be.
//  4. Commit: answer the tokens, and apply the mutation to the store in decree order. That may come
//     later, but whoever reads the store finds all that is committed.
//  5. Rejects: answer the tokens with the error. With ErrTimeout the operation may or may not have an effect, which is what
//     clients take ERR_TIMEOUT for; with any other error it has none and never will.
//  6. Sends: encode the message before the next Step. Messages may be lost, doubled, delayed and arrive in any order.
//  7. Asks: send to meta. Whatever it answers with a configuration goes back as EventConfigure. The replica repeats what is not
//     answered. What meta said to an earlier process is not passed on.
//  8. ReadLog, SendCheckpoint, Install, Release: the transfer to a learner, see Effects. While Install is under way nothing is
//     applied. A learner acknowledges what it has got because its old records are gone, so the log must have forgotten them,
//     durably, before EventCheckpointInstalled.
//  9. Answer a read only if MayRead says so when the read has finished, with a fresh reading of the clock.
//  10. Answer messages for partitions that are not held with Absent. A ReplLearnInvite for one that is unknown creates an empty
//     replica first. One that failed makes room for it, and any other is thrown away, when package
//     driver says that nobody counts on it.
//  11. Say Leases.Died when an established connection to a node has ended and another one was
//     refused, and call Leases.Beacon right after it. When the process stood still, call
//     Leases.Beacon before anything else of the leases.
//  12. Put the delay of the disks into every lease message, and neither send nor answer beacons while
//     package stall says that the node has withdrawn. Call Leases.Pause then, and while a disk is slow.
//  13. Make no checkpoint of a store whose files fail their checksums.
//  14. Answer a read at a secondary only if ReadLease says so after the read has arrived, with a
//     fresh reading of the clock.
//
// # Invariants
//
// They are asserted after every Step: durable <= committed <= logged <= prepared; committed <= verified <= prepared; the window
// is (committed, prepared] without holes; ballots never fall; one primary per ballot; nothing is committed that is not in the
// own log or that a counted member has not acknowledged; only the node that the configuration names leads. A new primary may have
// committed less than a secondary that heard more of the former one; it has it prepared, and serves nothing before it is committed.
package consensus
