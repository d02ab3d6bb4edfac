package membudget

// Reservation is the memory of a reply that is being built and cannot wait for its turn, as a read
// does. It follows the rule of RoomForOne, before the memory is allocated.
//
// A Reservation belongs to one goroutine at a time. The zero Reservation has no limit.
type Reservation struct {
	budget *Budget
	conn   Conn
	held   int
}

// Reservation returns an empty reservation for a reply to a connection. b may be nil.
func (b *Budget) Reservation(c Conn) Reservation { return Reservation{budget: b, conn: c} }

// Held returns the reserved bytes.
func (r *Reservation) Held() int { return r.held }

// Grow implements resp.Room. It reserves some more than bytes, so that a reply grows in few steps.
func (r *Reservation) Grow(bytes int) (granted int) {
	want := bytes + min(bytes/4, maxHeadroom)
	switch {
	case r.budget == nil:
		return want
	case bytes > max(r.held, Free) && r.budget.resize(r.conn, r.held, want):
		r.held = want
	}
	return max(r.held, Free)
}

// maxHeadroom bounds the bytes that a Reservation holds beyond its reply.
const maxHeadroom = 256 << 10

// Release returns the memory. The reservation remains usable.
func (r *Reservation) Release() {
	if r.held > 0 {
		r.budget.Return(r.conn, r.held)
		r.held = 0
	}
}
