package session

// Abandoned reports whether the client of a request has disconnected. Any goroutine may call it.
func (r *Replies) Abandoned(d *Dest) bool { return r.Memory != nil && r.Memory.IsGone(d.Conn()) }
