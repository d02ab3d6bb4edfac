package order

// Path is the way in which a call, which executes a request or a part of one, reaches its keys.
type Path uint8

// The paths.
const (
	// Direct is a read outside the write path, which a later write could overtake.
	Direct Path = iota
	ChainedWrite
	// ChainedRead is a read that follows an earlier write through the write path.
	ChainedRead
	// Unchained is a transaction across partitions. Only the mark of its request orders it.
	Unchained
)

// Ticket is the place at which a call is counted as active. The zero value is no place.
type Ticket struct{ count *uint16 }

// Count counts a call as active, or moves it to another hash or path.
func (o *Order) Count(t *Ticket, hash uint64, p Path) {
	t.Release()
	if p < Unchained {
		t.count = &o.active[hash%Buckets][p]
		*t.count++
	}
}

// Release ends the count of a call.
func (t *Ticket) Release() {
	if t.count != nil {
		*t.count--
		t.count = nil
	}
}

// ChainLength returns an upper bound on the active calls in the write path of a hash. Unless it is
// 0, a read must take that path too.
func (o *Order) ChainLength(hash uint64) int {
	n := &o.active[hash%Buckets]
	return int(n[ChainedWrite]) + int(n[ChainedRead])
}
