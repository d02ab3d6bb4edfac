// Package keystore is the stored form of Redis keys: their records in a table (layout.go), heads
// (head.go), expiry (expiry.go), generations (reclaim.go) and background work (due.go). No other
// package builds or parses these records.
//
// A Tx reads stored and in-flight records and buffers writes; Flush turns them into plain puts and
// deletes, which replicas, other clusters and backups already understand. Tx.Open returns a Key.
// Commands change single elements through its views Hash, Set, Sorted, List and Stream. Tx.Read
// and Tx.Write handle a whole key of any size as a sequence of Piece values (piece.go).
//
// Methods do not return the errors of the store. The results of a transaction are valid only if
// Stopped is false at its end (budget.go).
//
// The package knows nothing of commands, replies, connections, partitions or clocks.
package keystore
