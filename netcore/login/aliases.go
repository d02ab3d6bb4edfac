package login

import "time"

// Door is an alias of Authenticator, which clienttest exposes under this name.
type Door = Authenticator

// NewDoor calls NewAuthenticator.
func NewDoor(s Settings) (*Authenticator, error) { return NewAuthenticator(s) }

// UseClock replaces the time of Settings.Clock. It is public through Door.
func (d *Authenticator) UseClock(now func() time.Time) {
	if d != nil {
		d.clock.Use(now)
	}
}
