package login

import "time"

// clockUser is a Mechanism or Credential whose messages are valid for a limited time.
type clockUser interface {
	UseClock(now func() time.Time)
}

// UseClock sets the time by which sessions, tokens and tickets are issued and checked. Until then
// it is the system's. A server calls it before it accepts or makes connections.
func (d *Authenticator) UseClock(now func() time.Time) {
	if d == nil {
		return
	}
	d.clock.Use(now)
	for _, m := range d.server.mechanisms {
		if user, ok := m.(clockUser); ok {
			user.UseClock(now)
		}
	}
	if user, ok := d.cluster.abroad.(clockUser); ok {
		user.UseClock(now)
	}
}
