// Package receipt makes writes that carry a proto.WriteID execute at most once. A receipt holds the
// ID, the user and the reply of a write. It is replicated in the write's mutation, and every replica
// keeps it in a Table until the client acknowledges the write, or until a Budget drops it. The
// package knows nothing of the network, of consensus, or of the content of replies.
//
// # Missing receipts
//
// A table has a horizon: no write whose receipt it has dropped, or never had, was issued later. A
// write without a receipt is executed only if it was issued after the horizon. The times come from
// the IDs and are the same in all attempts, so no clock and no delay can cause a second execution.
//
// # Writes without effect
//
// A first attempt that changes nothing may be answered without a mutation (NoteLocal). Its receipt
// is replicated only if a write depends on it, because a repeat would then follow that later write,
// which therefore needs a mutation. So does a repeat, or a delayed earlier attempt could still take
// effect (NeedsMutation). This relies on the transport not to duplicate a request.
//
// # The driver's duties
//
//  1. When a store is opened or replaced, call Reset, and then Restore with a snapshot that reaches
//     the store's decree, or else Forget with a time after all its mutations, plus MaxLead.
//  2. Pass every committed mutation to Commit, in every role.
//  3. Call Lead when the replica becomes the primary, and Resign when that ends.
//  4. Call Check immediately before a write is evaluated, and then Propose or NoteLocal. Attach the
//     result of Propose to the write's mutation, even if that has no records.
//  5. Call Withdraw for a mutation that consensus rejects.
//  6. Answer a repeat only when a read would see the write.
//
// The tables of a Budget belong to one goroutine.
package receipt
