package rocks

// #include "shim.h"
import "C"

import "pegasus/netcore/invariant"

// HoldPoint is a background step that a test can hold. Its value is the name that RocksDB gives to
// the step's threads.
type HoldPoint string

// The steps wait at their next write to a table file.
const (
	HoldFlushes     HoldPoint = "rocksdb:high"
	HoldCompactions HoldPoint = "rocksdb:low"
)

// Hold keeps a step of all stores from writing until release is called, which must precede their
// Close. It is for tests, and needs a limit in SharedOptions.IOBytesPerSecond.
func (s *Shared) Hold(point HoldPoint) (release func()) {
	invariant.Assertf(s.o.IOBytesPerSecond > 0, "a hold without a rate limiter")
	C.pg_shared_hold(s.wbm, text(string(point)), C.size_t(len(point)))
	return func() { C.pg_shared_hold(s.wbm, nil, 0) }
}

// Held reports whether a step waits at its hold point.
func (s *Shared) Held() bool { return C.pg_shared_held(s.wbm) > 0 }
