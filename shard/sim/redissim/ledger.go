package redissim

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// ledger is the history of a run in the spread layout. All keys are used together, so a search for
// an order would be too large. But locks make the order of the commits a serial one. The ledger
// executes the writes in that order, and finds a place between them for every other action.
type ledger struct {
	w       *world
	actions []*action // in the order of issue
	writes  []*action // in the order of their commits
	// pipelines has the latest pipeline of each connection.
	pipelines map[*socket][]*action
	requests  map[[2]uint64][]*action // by write ID
	// states[i] and written[i] are the data after i writes, and the keys of the last of them.
	states  []database
	written [][]string
}

// observation is the record of an action.
type observation struct {
	connection       int64
	earlier          []*action // in its pipeline
	call, reply      time.Duration
	output           string
	answered, denied bool
	committed        bool
	// place is the number of writes that have taken effect when the action has, and lastPlace the
	// number of those that were committed when its reply arrived.
	place, lastPlace int
}

func newLedger(w *world) *ledger {
	return &ledger{w: w, pipelines: map[*socket][]*action{}, requests: map[[2]uint64][]*action{}}
}

func (a *action) String() string {
	output := "unanswered"
	if a.answered || a.denied {
		output = fmt.Sprintf("%q at %v", a.output, a.reply)
	}
	return fmt.Sprintf("[connection %d at %v: %.200s = %s]",
		a.connection, a.call, strings.Join(a.sent, "; "), output)
}

// size returns the number of writes so far. l may be nil.
func (l *ledger) size() int {
	if l == nil {
		return 0
	}
	return len(l.writes)
}

func (l *ledger) begin(s *socket, pipeline []*action) {
	for i, a := range pipeline {
		a.connection, a.earlier, a.call = s.conn.id, pipeline[:i], l.w.now()
	}
	l.pipelines[s], l.actions = pipeline, append(l.actions, pipeline...)
}

// sent notes the actions of a request. The port may have combined several writes.
func (l *ledger) sent(s *socket, r *proto.Request) {
	if r.ID.IsZero() {
		return
	}
	var actions []*action
	commands := decodeRequest(r.Args).Commands
	for parser := (resp.Parser{MaxBytes: len(commands)}); len(commands) > 0; {
		n, _, err := parser.Next(commands)
		invariant.Assertf(err == nil && n > 0, "a request of the port: %v", err)
		command := string(bytes.Join(parser.Words, []byte(" ")))
		for _, a := range l.pipelines[s] {
			if slices.Contains(a.commands, command) && !slices.Contains(actions, a) {
				actions = append(actions, a)
			}
		}
		commands = commands[n:]
	}
	l.requests[[2]uint64{r.ID.Client, r.ID.Seq}] = actions
}

// committed takes a request that has written.
func (l *ledger) committed(r *request) {
	actions := l.requests[[2]uint64{r.ID.Client, r.ID.Seq}]
	if len(actions) > 1 {
		l.w.Spread.Batches++
	}
	for _, a := range actions {
		if a.committed {
			l.w.fail("once", "%v has written twice", a)
		}
		l.writes = append(l.writes, a)
		a.committed, a.place = true, len(l.writes)
	}
}

// end takes the replies to a connection's latest pipeline, and reports whether all are regular.
func (l *ledger) end(s *socket, e *exchange) (regular bool) {
	w, replies := l.w, e.replies
	regular = len(replies) == len(e.commands)
	if !regular && w.gentle && s.abandonedAt == 0 {
		w.fail("error", "connection %d was closed although nothing has failed", s.conn.id)
	}
	for _, a := range l.pipelines[s] {
		if len(replies) < len(a.sent) {
			break
		}
		own, last := replies[:len(a.sent)], replies[len(a.sent)-1]
		replies, a.output, a.reply, a.lastPlace = replies[len(own):], text(last.Reply), last.at, last.writes
		failed := slices.IndexFunc(own, func(r reply) bool {
			return r.IsError() && string(r.Text) != noSuchKey
		})
		if a.answered = failed < 0; a.answered {
			continue
		}
		regular, a.output = false, string(own[failed].Text)
		w.Counts.Refusals++
		if a.denied = !strings.Contains(a.output, "outcome is unknown"); !l.allows(a.output) {
			w.fail("error", "unexpected error %q of %v", a.output, a)
		}
	}
	return regular
}

// allows reports whether the manual lists an error for the faults of the run.
func (l *ledger) allows(failure string) bool {
	begins := func(prefix string) bool { return strings.HasPrefix(failure, prefix) }
	switch {
	case l.w.gentle:
		return false
	case begins("OOM "):
		return l.w.scarce
	case begins("ERR ERR_BUSY"): // a home reports the failover of a participant as overload
		return strings.HasSuffix(failure, "not executed")
	}
	return slices.ContainsFunc(denials, begins)
}

func (l *ledger) check() {
	l.executeWrites()
	// An action follows all that were answered before it was sent.
	answered := slices.DeleteFunc(slices.Clone(l.actions), func(a *action) bool { return !a.answered })
	slices.SortStableFunc(answered, func(a, b *action) int { return cmp.Compare(a.reply, b.reply) })
	known := 0
	for _, a := range l.actions {
		if l.w.Failure != nil {
			return
		}
		for ; len(answered) > 0 && answered[0].reply < a.call; answered = answered[1:] {
			known = max(known, answered[0].place)
		}
		if a.committed {
			l.checkOrder(a)
		} else if a.answered {
			l.place(a, known)
		}
		l.count(a)
	}
}

func (l *ledger) executeWrites() {
	l.states, l.written = []database{{}}, [][]string{nil}
	for i, a := range l.writes {
		o := l.states[i].run(a.commands)
		l.states, l.written = append(l.states, o.after), append(l.written, o.written)
		switch {
		case a.denied, a.answered && a.place > a.lastPlace:
			l.w.fail("once", "%v has written despite its reply", a)
		case !l.watchHolds(a, i):
			l.w.fail("watch", "%v ignores a change after %v and %v", a, a.watch, a.read)
		case a.answered && o.output != a.output:
			l.w.fail("linear", "%v should return %q", a, o.output)
		}
	}
}

// watchHolds reports whether the watched keys of an action are unchanged after some writes.
func (l *ledger) watchHolds(a *action, place int) bool {
	if a.watch == nil {
		return true
	}
	keys := strings.Fields(a.watch.sent[0])[1:]
	for i := a.watch.lastPlace + 1; i <= place; i++ {
		if slices.ContainsFunc(l.written[i], func(key string) bool { return slices.Contains(keys, key) }) {
			return false
		}
	}
	return l.states[place].run(a.read.commands).output == a.read.output
}

// follows reports whether an action must take effect after an earlier one of its pipeline.
func (a *action) follows(b *action) bool {
	shared := slices.ContainsFunc(a.tags, func(tag string) bool { return slices.Contains(b.tags, tag) })
	shared = shared && (a.write || b.write) // the manual gives two reads no order
	waits := b.write && (a.signals || a.deletes && !b.deletes)
	return (b.committed || b.answered) && (shared || waits)
}

func (l *ledger) checkOrder(a *action) {
	for _, b := range a.earlier {
		if a.follows(b) && b.place >= a.place {
			l.w.fail("order", "%v overtakes %v", a, b)
		}
	}
}

// place gives an action without an effect its earliest place, which leaves the most room for the
// later ones.
func (l *ledger) place(a *action, known int) {
	from := known
	for _, b := range a.earlier {
		if a.follows(b) {
			from = max(from, b.place)
		}
	}
	// The manual lists further reasons for an abort.
	if a.place = from; a.aborted() {
		return
	}
	if a.place = l.firstMatch(a, from); a.place >= 0 {
		return
	}
	if l.firstMatch(a, known) >= 0 {
		l.w.fail("order", "%v overtakes one of %v", a, a.earlier)
		return
	}
	l.w.fail("linear", "%v fits no state from write %d to write %d; the first gives %q",
		a, known, a.lastPlace, l.states[known].run(a.commands).output)
}

func (a *action) aborted() bool { return a.watch != nil && !a.committed && a.output == null }

// firstMatch returns the first place at which an action has its output and no effect, or -1.
func (l *ledger) firstMatch(a *action, from int) int {
	for i := from; i <= a.lastPlace; i++ {
		if o := l.states[i].run(a.commands); o.output == a.output && o.keeps(l.states[i]) && l.watchHolds(a, i) {
			return i
		}
	}
	return -1
}

// keeps reports whether the commands have left the data as it was.
func (o *outcome) keeps(before database) bool {
	return !slices.ContainsFunc(o.written, func(key string) bool {
		return !slices.Equal(o.after[key], before[key])
	})
}

func (l *ledger) count(a *action) {
	switch c := &l.w.Spread; {
	case a.aborted():
		c.BrokenWatches++
	case !a.crosses():
	case a.committed && !a.answered:
		c.UnknownWrites++
	case a.committed && a.watch != nil:
		c.IntactWatches++
	case a.committed && strings.HasPrefix(a.sent[0], "eval"):
		c.Scripts++
	case a.committed && strings.HasPrefix(a.sent[0], "blmove"):
		c.BlockingMoves++
	case a.committed:
		c.Writes++
	case a.answered:
		c.Reads++
	}
}
