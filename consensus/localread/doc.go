// Package localread has the rules by which a secondary with a read lease answers a linearizable
// read of one hash key. It is pure, and knows keys only by their partition hashes. Package
// consensus has the lease, which guarantees that the secondary's log has every committed write.
//
// # Keys
//
// The secondary's committed state of a hash key is current unless a mutation in its window writes
// that key (DirtyKeys), or an intent locks it (Intents). An intent in the window counts as a write,
// because its transaction may be decided already. The check precedes the read, whose store must
// have every mutation that was committed by then. A later state is as good.
//
// The guards by which package txn holds reads near an expiry are known only to the primary, which
// therefore ends the leases before it relies on one.
//
// A secondary may apply a mutation before the primary does. So a primary whose store is stalled
// makes the reads of the keys in its backlog wait.
//
// # Terms
//
// Each lease has Terms. They name the primary's partition count, which a secondary may learn late,
// and two times of the primary's wall clock:
//
//	        Settled                    Horizon
//	expired    |    the primary decides   |    alive
//
// No write that has found a record alive is on its way for a deadline up to Settled, and the
// primary shows no expiry beyond Horizon while the lease runs (Promises). The secondary judges
// expiry by Settled, and discards the result if a record that it found alive ends by Horizon, or if
// one that it missed may have been dropped by a compaction after Settled.
package localread
