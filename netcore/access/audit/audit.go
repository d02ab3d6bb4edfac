// Package audit writes a server's audit log, a file of JSON lines that records changes and refusals
// with their user and address. Callers never block: a separate goroutine writes, and records that
// it cannot keep up with are dropped, counted, and reported in the log.
package audit

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"pegasus/netcore/access"
	"pegasus/netcore/clustertime/timesource"
)

// Record describes an action or an attempt.
type Record struct {
	Who     *access.Principal // nil: did not log in
	From    string            // host:port of the connection
	Action  string            // name of the RPC, the command or the page, or Login
	Target  string            // a table, a node or a user
	Outcome string            // Done, Refused, Started, or the error
	Detail  string            // free text; never a secret
	// Claimed is the user name of a refused login, which is not authenticated.
	Claimed string
}

const (
	// Done and Refused are outcomes. The outcome of a failed action is its error.
	Done    = "ok"
	Refused = "refused"
	// Started is the outcome of an action whose result is not yet known.
	Started = "started"
	// ForeignOrigin is the detail of a refused request that another web page caused.
	ForeignOrigin = "sent by a web page of another origin"
	// Login is the action of authenticating.
	Login = "login"
)

// Options of a log.
type Options struct {
	Path string
	// Size is the file size in bytes at which the log is rotated; 0 means 64 MiB. Keep is the
	// number of rotated files, of which Path.1 is the newest; 0 means 8.
	Size int64
	Keep int
	// Warn is called once each time writing starts to fail. It may be nil.
	Warn func(error)
	// Clock dates the records.
	Clock *timesource.Source
}

const (
	defaultSize = 64 << 20
	defaultKeep = 8
	// queued is how many records may wait to be written.
	queued = 4096
	// maxText limits each field of a record, in bytes.
	maxText = 1024
	// A repeated refusal is written once, and again with its count after repeatPause.
	repeatPause = time.Minute
	maxRepeated = 1024
)

// Log is an audit log. A nil Log discards records. It is safe for concurrent use.
type Log struct {
	fileMu  sync.Mutex // guards file
	file    file
	warn    func(error)
	clock   *timesource.Source
	lost    atomic.Int64          // records that were not written
	failure atomic.Pointer[error] // of the last write; nil if it succeeded
	records chan entry
	ended   sync.WaitGroup

	mu     sync.RWMutex // guards closed, and records while it is closed
	closed bool

	// Owned by the writing goroutine.
	told     int64 // the part of lost that the file has reported
	repeated map[refusal]*repeats
}

type entry struct {
	Record
	at time.Time
}

// refusal is the key by which repeated refusals are recognized.
type refusal struct{ who, host, action, target, detail, claimed string }

type repeats struct {
	last  entry
	times int
	since time.Time // has a monotonic reading, unlike the time of a record
}

// Open opens the log for appending, and creates it if necessary.
func Open(o Options) (*Log, error) {
	if o.Size == 0 {
		o.Size = defaultSize
	}
	if o.Keep == 0 {
		o.Keep = defaultKeep
	}
	if o.Warn == nil {
		o.Warn = func(error) {}
	}
	l := &Log{
		file: file{path: o.Path, limit: o.Size, keep: o.Keep}, warn: o.Warn, clock: o.Clock,
		records: make(chan entry, queued), repeated: make(map[refusal]*repeats),
	}
	if err := l.file.open(); err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	l.ended.Go(l.run)
	return l, nil
}

// Write queues a record. It does not block.
func (l *Log) Write(r Record) {
	if l == nil {
		return
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	if !l.closed {
		select {
		case l.records <- entry{r, l.clock.Now()}:
			return
		default:
		}
	}
	l.lost.Add(1)
}

// LoginRefused records a failed login. user is the name that the client tried.
func (l *Log) LoginRefused(from, user string, why error) {
	l.Write(Record{From: from, Action: Login, Claimed: user, Outcome: Refused, Detail: truncate(why.Error())})
}

// OutcomeOf returns the outcome that the reply of a remote command or an HTTP page states.
func OutcomeOf(reply string) string {
	var fields struct {
		Error        string
		UpdateStatus string `json:"update_status"`
	}
	status := ""
	if json.Unmarshal([]byte(reply), &fields) == nil {
		status = cmp.Or(fields.Error, fields.UpdateStatus)
	} else if strings.HasPrefix(reply, "ERR") || strings.HasPrefix(reply, "invalid argument") {
		status = strings.TrimSpace(reply)
	}
	if status == "" || status == "ERR_OK" {
		return Done
	}
	return status
}

// ConfigChange describes the query of /updateConfig. The values of a failed change are left out,
// because an unknown or immutable key may be that of a secret.
func ConfigChange(query url.Values, outcome string) string {
	var changes []string
	for _, key := range slices.Sorted(maps.Keys(query)) {
		if outcome == Done {
			key += "=" + query.Get(key)
		}
		changes = append(changes, key)
	}
	return strings.Join(changes, " ")
}

// Err returns the error of the last write, or nil if it succeeded.
func (l *Log) Err() error {
	if l != nil {
		if err := l.failure.Load(); err != nil {
			return *err
		}
	}
	return nil
}

// Lost returns how many records could not be written.
func (l *Log) Lost() int64 {
	if l == nil {
		return 0
	}
	return l.lost.Load()
}

// Close writes the queued records and closes the log.
func (l *Log) Close() error {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return nil
	}
	l.closed = true
	close(l.records)
	l.mu.Unlock()
	l.ended.Wait()
	l.fileMu.Lock()
	defer l.fileMu.Unlock()
	return l.file.close()
}

// Reopen switches to the file that is now at the path, without waiting for the next record.
func (l *Log) Reopen() error {
	l.fileMu.Lock()
	defer l.fileMu.Unlock()
	return l.file.follow()
}

func (l *Log) run() {
	clock := time.NewTicker(repeatPause / 4)
	defer clock.Stop()
	for {
		select {
		case e, ok := <-l.records:
			if !ok {
				l.flushRepeats(time.Time{})
				l.reportLost()
				return
			}
			l.take(e)
		case <-clock.C:
			l.flushRepeats(time.Now().Add(-repeatPause))
			l.reportLost()
		}
	}
}

// take writes a record, or counts it if it repeats a refusal.
func (l *Log) take(e entry) {
	l.reportLost()
	if e.Outcome == Refused {
		k := refusal{nameOf(e.Who), hostOf(e.From), e.Action, truncate(e.Target), truncate(e.Detail), truncate(e.Claimed)}
		if r := l.repeated[k]; r != nil {
			r.last, r.times = e, r.times+1
			return
		}
		if len(l.repeated) < maxRepeated {
			l.repeated[k] = &repeats{since: time.Now()}
		}
	}
	l.append(e, 0)
}

// flushRepeats writes the counts of the refusals that first occurred before a time, or of all if it
// is zero.
func (l *Log) flushRepeats(before time.Time) {
	for k, r := range l.repeated {
		if !before.IsZero() && r.since.After(before) {
			continue
		}
		delete(l.repeated, k)
		if r.times > 0 {
			l.append(r.last, r.times)
		}
	}
}

func (l *Log) reportLost() {
	if n := l.lost.Load(); n > l.told {
		e := entry{Record{Action: "audit", Outcome: "lost", Detail: strconv.FormatInt(n-l.told, 10) + " records could not be written"}, l.clock.Now()}
		if l.write(line(&e, 0)) {
			l.told = n
		}
	}
}

func (l *Log) append(e entry, times int) {
	if !l.write(line(&e, times)) {
		l.lost.Add(int64(max(times, 1)))
	}
}

// write appends a line and reports whether it succeeded.
func (l *Log) write(b []byte) bool {
	l.fileMu.Lock()
	moved, err := l.file.write(b)
	l.fileMu.Unlock()
	if moved != nil {
		l.warn(fmt.Errorf("audit: cannot rotate the file, so it keeps growing: %w", moved))
	}
	if err == nil {
		l.failure.Store(nil)
	} else if l.failure.Swap(&err) == nil {
		l.warn(fmt.Errorf("audit: %w", err))
	}
	return err == nil
}

// line encodes a record.
func line(e *entry, times int) []byte {
	how := ""
	if e.Who != nil {
		how = e.Who.How
	}
	b, err := json.Marshal(struct {
		Time    string `json:"time"`
		Who     string `json:"who"`
		How     string `json:"how,omitempty"`
		From    string `json:"from,omitempty"`
		Action  string `json:"action"`
		Target  string `json:"target,omitempty"`
		Outcome string `json:"outcome"`
		Detail  string `json:"detail,omitempty"`
		Claimed string `json:"claimed,omitempty"`
		// Times is how often it was repeated since it was written.
		Times int `json:"times,omitempty"`
	}{
		e.at.UTC().Format("2006-01-02T15:04:05.000Z"), truncate(nameOf(e.Who)), how, e.From, truncate(e.Action), truncate(e.Target), truncate(e.Outcome), truncate(e.Detail),
		truncate(e.Claimed), times,
	})
	if err != nil { // strings and a number always encode
		panic(err)
	}
	return append(b, '\n')
}

func nameOf(w *access.Principal) string {
	if w == nil {
		return ""
	}
	return w.Name
}

func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}

// truncate truncates a text to maxText at a character boundary.
func truncate(s string) string {
	if len(s) <= maxText {
		return s
	}
	n := maxText
	for n > maxText-utf8.UTFMax && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n] + "..."
}
