package redis

import "pegasus/netcore/proto"

// maxTrackedReads is the number of keys that are recorded for a request.
const maxTrackedReads = 20_000

// Access describes a request to the primary's tracking of client caches.
type Access struct {
	By    proto.Tracker
	Reads []KeyRead
	// TooMany says that Reads is incomplete.
	TooMany bool
	// Awaited is set by the primary if the reply must not overtake the request's invalidations.
	Awaited bool
}

// KeyRead is a key that a read-only command has named.
type KeyRead struct {
	Name []byte
	// Deadline is the time, in Unix milliseconds, at which the result may expire; 0: never.
	Deadline int64
	// Overwritten says that a later command of the request has changed the key.
	Overwritten bool

	changes int // the number of the request's changes before the read
}

// beginAccess decides whether an evaluation records its reads. Those of other connections matter
// while clients track prefixes, because nothing else reveals the expiry of an older key.
func (w *Work) beginAccess(by proto.Tracker) {
	w.tracker, w.tracksReads = by, by.Reads || w.Env.TracksExpiry
}

// runAndTrack runs a read-only command and records its keys.
func (c *call) runAndTrack() {
	c.ForgetExpiries()
	c.cmd.run(c)
	if c.cmd.Group == "" || c.cmd.Group == ScriptGroup { // a script's commands count
		return
	}
	c.cmd.EachKey(c.words, func(i int) bool {
		if c.tooManyReads = len(c.reads) == maxTrackedReads; c.tooManyReads || c.Stopped() {
			return false
		}
		if deadline := c.NextExpiry(c.words[i]); deadline != 0 || c.tracker.Reads {
			name := append([]byte{}, c.words[i]...)
			c.reads = append(c.reads, KeyRead{Name: name, Deadline: deadline, changes: len(c.Changes())})
		}
		return true
	})
}

// TakeAccess returns the Access of the last evaluation, or nil if tracking has no use for it.
func (w *Work) TakeAccess() *Access {
	if len(w.reads) == 0 && (w.tracker == proto.Tracker{} || w.Idle()) {
		return nil
	}
	a := &Access{By: w.tracker, Reads: w.reads, TooMany: w.tooManyReads}
	w.reads = nil
	if changes := w.Changes(); len(a.Reads) > 0 && len(changes) > a.Reads[0].changes {
		latest := map[string]int{}
		for i := a.Reads[0].changes; i < len(changes); i++ {
			latest[string(changes[i].Name)] = i + 1
		}
		for i := range a.Reads {
			a.Reads[i].Overwritten = latest[string(a.Reads[i].Name)] > a.Reads[i].changes
		}
	}
	return a
}

// TakeAccess returns the Access of a read that is done.
func (r *read) TakeAccess() *Access { return r.work.TakeAccess() }
