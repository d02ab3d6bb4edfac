package rrdb

// Room provides memory for the results of a running evaluation.
type Room interface {
	// Grow asks for a total size in bytes, and returns the size that may be used. That is less if
	// the memory is not available.
	Grow(bytes int) (granted int)
}

// Claim is memory that an evaluation has reserved from the budget of its server.
type Claim interface {
	// Resize changes the reservation, and reports whether the memory was available.
	Resize(bytes int) bool
	// Clear releases it.
	Clear()
}
