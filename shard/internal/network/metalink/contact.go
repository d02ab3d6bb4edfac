package metalink

import "time"

// AnsweredWithin reports whether the link is up and the meta leader has answered within d.
func (l *Link) AnsweredWithin(d time.Duration) bool {
	return l.up && l.silence.Length(l.host.Now()) <= d
}
