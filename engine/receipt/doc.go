// Package receipt makes writes that carry a proto.WriteID execute at most once. A receipt holds the
// ID, the user and the reply of a write. It is replicated in the write's mutation, and every
// replica keeps it in a Table until the client acknowledges the write, or until a Budget drops it.
// The package knows nothing of the network, of consensus, or of the content of replies.
//
// # Missing receipts
//
// A table has a horizon: no write whose receipt it has dropped, or never had, was issued later. A
// write without a receipt is executed only if it was issued after the horizon. The times come from
// the IDs and are the same in all attempts, so no clock and no delay can cause a second execution.
//
// # Writes without effect
//
// A first attempt that changes nothing gets a local receipt, which is not replicated (NoteLocal).
// This relies on the transport not to duplicate a request. A repeat needs a replicated receipt, or
// a delayed earlier attempt could still take effect (NeedsMutation).
//
// The repeat of a write with a local receipt is evaluated again, which must not happen after its
// successor. So a replicated successor takes the local receipts up to its predecessor with it. A
// successor without effect is replicated for that purpose, unless its client sets WriteID.InOrder.
// Such a client uses the reply only after all predecessors have ended without a further attempt,
// and otherwise repeats the write as in doubt.
//
// Local receipts thus form chains, which must have no gap. If a local receipt is replaced, evicted
// or withdrawn, the later local receipts are dropped too.
//
// # The driver's duties
//
//  1. When a store is opened or replaced, call Reset, and then Restore with a snapshot that reaches
//     the store's decree, or else Forget with a time after all its mutations, plus MaxLead.
//  2. Pass every committed mutation to Commit, in every role.
//  3. Call Lead when the replica becomes the primary, and Resign when that ends.
//  4. Call Check immediately before a write is evaluated, and then Propose or NoteLocal. Attach the
//     result of Propose to the write's mutation, even if that has no records.
//  5. Call Withdraw for a mutation that consensus rejects, even if that has no receipts.
//  6. Answer a repeat only when a read would see the write.
//
// The tables of a Budget belong to one goroutine.
package receipt
