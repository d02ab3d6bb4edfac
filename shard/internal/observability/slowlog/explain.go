// Package slowlog breaks down the latency of slow requests and of requests that an operator traces.
//
// A request that exceeds its table's threshold gets a line in the server's log and an entry in a
// ring buffer, which a remote command and an HTTP page show. This costs nothing until a request is
// slow: the times of a mutation's stages are recorded once per mutation, from clock readings that
// are taken anyway, and each request is only compared with the threshold.
package slowlog

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/meter"
)

// Stages is the latency of a request by stage, in nanoseconds. The request determines which stages
// apply.
type Stages struct {
	// Loop is the time in which an event loop of this server was stalled: before it read the request,
	// or while the request waited for the log, a lane or another server.
	Loop int64
	// Queue runs from the loop iteration that read the request until its processing began. It
	// includes the rest of that iteration, other loops, and earlier operations.
	Queue int64
	Lane  int64 // waiting for a worker of the read lane
	Store int64 // reading the store
	Log   int64 // from the proposal until the local log was durable
	Peers int64 // from then on, until every other member had acknowledged
	Apply int64 // from the commit until it was applied
	Back  int64 // from the lane back to the loop
	Relay int64 // waiting for the server that the request was relayed to
}

// SeparateStalls fills in Loop. A stalled loop notices late that another thread or server has
// finished, which must not be blamed for that. The request waited for unread, and its other stages
// follow each other from start. stalled returns the loop's stalled time within an interval.
func (s *Stages) SeparateStalls(unread, start int64, stalled func(from, to int64) int64) {
	s.Loop = unread
	start += s.Queue + s.Lane + s.Store
	separate := func(stage *int64) {
		own := stalled(start, start+*stage)
		start += *stage
		*stage, s.Loop = *stage-own, s.Loop+own
	}
	separate(&s.Log)
	separate(&s.Peers)
	start += s.Apply
	separate(&s.Back)
	separate(&s.Relay)
}

// Entry describes a slow or traced request.
type Entry struct {
	Seq     uint64
	At      time.Time // when it was answered
	GPID    proto.GPID
	Table   string
	Kind    meter.Kind
	HashKey []byte // at most maxKey bytes, like SortKey; nil if the request has no single key
	SortKey []byte
	Result  string // the outcome, if known
	Bytes   int    // returned or written
	Members int    // of the group; 0 if the request was relayed
	// WaitedFor is the address of the server that the request was relayed to, or of the last member
	// to acknowledge a write. It is empty if the request waited for no other server.
	WaitedFor string
	Total     int64
	Stages    Stages
	Traced    bool // requested by an operator, and not necessarily slow

	// These are for SLOWLOG. Command has the first words of a Redis command, and is never logged.
	// Allowed and Original are those of its access.Table. ID is At in microseconds, made unique.
	Command  []string
	Allowed  []string
	Original string
	ID       int64
}

const (
	maxKey = 64 // bytes of a key that are shown
	// Kept is the capacity of the ring buffer.
	Kept = 256
	// LinesPerSecond limits the lines in the server's log; the ring buffer gets every entry.
	LinesPerSecond = 20
	// Never is the threshold that no request exceeds, in nanoseconds.
	Never = math.MaxInt64
)

// Log holds the most recent entries. Shards add to it only for slow or traced requests.
type Log struct {
	Logger *zap.Logger
	// OmitKeys keeps the keys of requests out of the server's log, which is not encrypted.
	OmitKeys bool

	mu      sync.Mutex
	ring    [Kept]Entry
	total   uint64
	lastID  int64
	second  int64
	lines   int
	omitted int
}

// Add records an entry. It may be called from any loop.
func (l *Log) Add(r *Entry) {
	line, omitted := l.keep(r)
	if !line {
		return
	}
	if l.OmitKeys {
		keyless := *r
		keyless.HashKey, keyless.SortKey = nil, nil
		r = &keyless
	}
	l.Logger.Warn("slow request", zap.Stringer("gpid", r.GPID), zap.String("table", r.Table), zap.String("what", r.String()),
		zap.Int("not_logged_before", omitted))
}

func (l *Log) keep(r *Entry) (line bool, omitted int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastID = max(l.lastID+1, r.At.UnixMicro())
	r.Seq, r.ID = l.total, l.lastID
	l.ring[l.total%Kept] = *r
	l.total++
	if r.Traced {
		return false, 0
	}
	if s := r.At.Unix(); s != l.second {
		l.second, l.lines = s, 0
	}
	if l.lines++; l.lines > LinesPerSecond {
		l.omitted++
		return false, 0
	}
	omitted, l.omitted = l.omitted, 0
	return true, omitted
}

// Newest returns up to n entries, the newest first, and how many there have been.
func (l *Log) Newest(n int) ([]Entry, uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n = min(max(n, 0), Kept, int(min(l.total, Kept)))
	out := make([]Entry, 0, n)
	for i := range n {
		out = append(out, l.ring[(l.total-1-uint64(i))%Kept])
	}
	return out, l.total
}

// ForgetCommands removes the Redis commands from the entries of some tables. Operators still see
// the entries.
func (l *Log) ForgetCommands(tables []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.ring {
		if slices.Contains(tables, l.ring[i].Table) {
			l.ring[i].Command = nil
		}
	}
}

// String describes the request and its latency by stage in one line.
func (r *Entry) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s", meter.Kind(r.Kind).String())
	if r.HashKey != nil {
		fmt.Fprintf(&b, " %s", strconv.Quote(string(r.HashKey)))
		if len(r.SortKey) > 0 {
			fmt.Fprintf(&b, " : %s", strconv.Quote(string(r.SortKey)))
		}
	}
	fmt.Fprintf(&b, " took %v:", RoundDuration(r.Total))
	for _, s := range r.Stages.Named() {
		fmt.Fprintf(&b, " %s=%v", s.Name, RoundDuration(s.Nanos))
	}
	fmt.Fprintf(&b, "; %d bytes", r.Bytes)
	if r.Members > 0 {
		fmt.Fprintf(&b, ", %d members", r.Members)
	}
	if r.Result != "" {
		b.WriteString(", " + r.Result)
	}
	if r.WaitedFor != "" {
		b.WriteString("; waited for " + r.WaitedFor)
	}
	return b.String()
}

// RoundDuration rounds a duration for display.
func RoundDuration(nanos int64) time.Duration { return time.Duration(nanos).Round(time.Microsecond) }

// Stage is the name and the duration of one stage.
type Stage struct {
	Name  string
	Nanos int64
}

// Named lists the stages that took time, in their order.
func (s *Stages) Named() []Stage {
	all := []Stage{{"loop", s.Loop}, {"queue", s.Queue}, {"lane", s.Lane}, {"store", s.Store}, {"log", s.Log}, {"peers", s.Peers}, {"apply", s.Apply},
		{"back", s.Back}, {"relay", s.Relay}}
	out := all[:0]
	for _, n := range all {
		if n.Nanos > 0 {
			out = append(out, n)
		}
	}
	return out
}

func shownKey(key []byte) []byte { return append([]byte{}, key[:min(len(key), maxKey)]...) }

// SetKey sets the hash key and the sort key from a raw key.
func (r *Entry) SetKey(raw []byte) {
	if hash, sort, ok := engine.SplitKey(raw); ok {
		r.HashKey, r.SortKey = shownKey(hash), shownKey(sort)
	}
}
