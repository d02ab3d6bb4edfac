package inspect

import (
	"math/rand/v2"
	"slices"
	"time"

	"pegasus/shard/internal/limits/membudget"
)

// A monitor polls the loops. A loop keeps the commands for a monitor from its first poll until the
// polls end, and drops them once a poll confirms them. So a lost reply loses no command, and the
// end of a monitor or its server needs no message.

const (
	// WatchLease is how long a loop keeps the commands for a monitor after a poll.
	WatchLease = 3 * time.Second
	// maxBacklog bounds the bytes that a loop keeps for a monitor, and maxFeed those of one report.
	maxBacklog = 8 << 20
	maxFeed    = 256 << 10
	// lineBytes estimates the memory of a Line besides its text.
	lineBytes = 32
)

// Watch is a poll of a monitor.
type Watch struct {
	Monitor int64 `thrift:"1"`
	// Unless All is set, it sees only the commands on Tables, and the other commands of User.
	All    bool     `thrift:"2"`
	Tables []string `thrift:"3,opt"`
	User   string   `thrift:"4"`
	// Received has the latest Feed.End that the monitor has received for each Feed.ID.
	Received map[int64]int64 `thrift:"5,opt"`
}

// Feed has the next commands of a loop for a monitor.
type Feed struct {
	ID    int64  `thrift:"1"`
	Lines []Line `thrift:"2,opt"`
	// End is the number of lines that the feed has had up to the last of Lines.
	End  int64 `thrift:"3"`
	More bool  `thrift:"4"`
	// Overrun says that commands were dropped, because the monitor is too slow.
	Overrun bool `thrift:"5"`
}

// Line is a command as MONITOR shows it.
type Line struct {
	At   int64  `thrift:"1"` // Unix microseconds
	Text string `thrift:"2"`
}

// Origin decides which monitors see a command.
type Origin struct {
	Table string // "" if the command does not concern a table
	User  string
}

// watcher keeps the commands of a loop for one monitor.
type watcher struct {
	*Watch
	feed      int64
	lines     []Line
	confirmed int64 // the number of lines before those
	memory    membudget.Account
	overrun   bool
	until     int64
}

func (w *watcher) sees(o Origin) bool {
	return w.All || o.Table == "" && o.User == w.User || slices.Contains(w.Tables, o.Table)
}

// Watched reports whether the loop has a monitor.
func (l *Loop) Watched() bool { return len(l.watchers) > 0 }

// Record passes a command to the monitors that see it. format is called only if there are any.
func (l *Loop) Record(o Origin, format func() Line) {
	var line Line
	for _, w := range l.watchers {
		if w.overrun || !w.sees(o) {
			continue
		}
		if line.Text == "" {
			line = format()
		}
		if size := lineBytes + len(line.Text); w.memory.Held()+size <= maxBacklog && w.memory.Reserve(size) {
			w.lines = append(w.lines, line)
		} else {
			w.overrun, w.lines = true, nil
			w.memory.Clear()
		}
	}
}

func (l *Loop) poll(q *Watch) *Feed {
	i := slices.IndexFunc(l.watchers, func(w *watcher) bool { return w.Monitor == q.Monitor })
	if i < 0 {
		budget := l.Server.Memory
		w := &watcher{feed: rand.Int64(), memory: budget.Account(membudget.Subscribers, budget.Owners().Clients(q.User, ""))}
		i, l.watchers = len(l.watchers), append(l.watchers, w)
		l.timers.After(WatchLease, func() { l.expire(w) })
	}
	w := l.watchers[i]
	w.Watch, w.until = q, l.timers.Now()+int64(WatchLease)
	for ; w.confirmed < q.Received[w.feed] && len(w.lines) > 0; w.confirmed++ {
		w.memory.Release(lineBytes + len(w.lines[0].Text))
		w.lines[0], w.lines = Line{}, w.lines[1:]
	}
	n := 0
	for size := 0; n < len(w.lines) && size < maxFeed; n++ {
		size += lineBytes + len(w.lines[n].Text)
	}
	return &Feed{
		ID: w.feed, Lines: slices.Clone(w.lines[:n]), End: w.confirmed + int64(n),
		More: n < len(w.lines), Overrun: w.overrun,
	}
}

func (l *Loop) expire(w *watcher) {
	if left := w.until - l.timers.Now(); left > 0 {
		l.timers.After(time.Duration(left), func() { l.expire(w) })
		return
	}
	w.memory.Clear()
	l.watchers = slices.DeleteFunc(l.watchers, func(other *watcher) bool { return other == w })
}
