package session

// Expired reports whether the deadline of a request has passed.
func (d *Dest) Expired(now int64) bool { return d.Until != 0 && now > d.Until }

// Abandoned reports whether the client of a request has disconnected. Any goroutine may call it.
func (r *Replies) Abandoned(d *Dest, seq uint64) bool {
	return r.Memory != nil && r.Memory.IsGone(d.Conn(), seq)
}

// Abandon makes Abandoned true for one request of a connection that is still open.
func (r *Replies) Abandon(d *Dest, seq uint64) {
	if r.Memory != nil {
		r.Memory.Cancel(d.Conn(), seq)
	}
}

// Cancel takes a proto.CodeCancel.
func (r *Replies) Cancel(c *Call) {
	r.Abandon(&c.Dest, c.To.Seq)
	r.Silence(&c.Dest)
}
