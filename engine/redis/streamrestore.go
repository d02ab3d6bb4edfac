package redis

import "pegasus/engine/redis/keystore"

// restoreArgs parses the arguments of StreamRestore in order, and remembers whether all are valid.
type restoreArgs struct {
	words   [][]byte
	invalid bool
}

func (a *restoreArgs) word() (w []byte) {
	if len(a.words) == 0 {
		a.invalid = true
		return nil
	}
	w, a.words = a.words[0], a.words[1:]
	return w
}

func (a *restoreArgs) id() keystore.StreamID {
	id, ok := keystore.ParseStreamID(a.word(), 0)
	a.invalid = a.invalid || !ok
	return id
}

func (a *restoreArgs) int() int64 {
	n, ok := strictInt(a.word())
	a.invalid = a.invalid || !ok
	return n
}

func xrestore(c *call) {
	s, ok := c.openStream(c.words[1])
	if !ok {
		return
	}
	a := &restoreArgs{words: c.words[3:]}
	apply := a.parse(s, string(c.words[2]))
	if a.invalid || len(a.words) > 0 {
		c.fail(syntaxError)
		return
	}
	apply()
	c.Out.Status("OK")
}

// parse parses a form of StreamRestore, and returns the function that applies it.
func (a *restoreArgs) parse(s *keystore.Stream, form string) func() {
	var part keystore.StreamPart
	switch form {
	case "ENTRY":
		id := a.id()
		a.invalid = a.invalid || len(a.words) == 0 || len(a.words)%2 == 1
		part, a.words = keystore.EntryPart{ID: id, Fields: a.words}, nil
	case "COUNTERS":
		n := keystore.CountersPart{Last: a.id(), MaxDeleted: a.id(), Added: a.int()}
		part, a.invalid = n, a.invalid || n.Last.Less(s.Last)
	case "GROUP":
		part = keystore.GroupPart{Name: a.word(), Last: a.id(), Read: a.int()}
	case "CONSUMER":
		part = keystore.ConsumerPart{Group: a.word(), Name: a.word(), Seen: a.int(), Active: a.int()}
	case "PENDING":
		p := keystore.PendingPart{Group: a.word(), Consumer: a.word(), ID: a.id(), Delivered: a.int(), Deliveries: a.int()}
		part, a.invalid = p, a.invalid || p.ID.IsZero()
	case "ADVANCE":
		group, id := a.word(), a.id()
		return func() { advanceGroup(s, group, id) }
	default:
		a.invalid = true
	}
	return func() { s.Restore(part) }
}

func advanceGroup(s *keystore.Stream, name []byte, id keystore.StreamID) {
	if g := s.Group(name); g != nil && g.Last.Less(id) {
		for _, e := range s.Entries(g.Last.Next(), id, false, 0) {
			g.Advance(e.ID)
		}
		g.Save()
	}
}
