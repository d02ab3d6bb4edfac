// Package redis evaluates Redis commands: their arguments, their effect on keys, their
// notifications, and the bytes of their replies. Package keystore knows how the keys are stored.
//
// It is pure code over engine.Store. The commands of a request concern one hash key, or in the
// spread layout several (crosstag.go). They are evaluated once, by a primary, in the partition's
// write order. Work.Evaluate runs them in one keystore.Tx. An evaluation that misses the cache or
// exceeds its budget on an event loop is discarded, and the caller repeats it off the loop.
//
// The package knows nothing of connections, partitions or clocks.
package redis
