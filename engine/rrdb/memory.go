package rrdb

import "pegasus/netcore/resp"

// Room provides memory for the results of a running evaluation.
type Room = resp.Room

// Claim is memory that an evaluation has reserved from the budget of its server.
type Claim interface {
	// Resize changes the reservation, and reports whether the memory was available.
	Resize(bytes int) bool
	// Clear releases it.
	Clear()
}
