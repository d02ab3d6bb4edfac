package diagnose

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"pegasus/netcore/health/redact"
	"pegasus/netcore/jsonanswer"
)

const (
	// linesPerLevel are kept of info, warnings and errors each, so that a flood of slow requests
	// does not displace the errors.
	linesPerLevel = 2000
	maxText       = 2000 // bytes of a message or a field
)

// Text fields are omitted unless they are listed here, so that a new field cannot leak anything.
var (
	// identifiers name servers, tables, files and the like. They are kept.
	identifiers = strings.Fields(`address child client cluster commit dir disk file from gpid kind leader member meta node
		role signal table tag to tried type version block_cache may_use row_cache write_buffer_total
		follower leader-address leader-id peer servers`)
	// descriptions are free text, which may quote keys. They are redacted.
	descriptions = []string{"error", "reason", "what"}
)

// Record returns a logger that also keeps its recent lines of level info and above for Answer.
func Record(l *zap.Logger) *zap.Logger {
	return l.WithOptions(zap.WrapCore(func(core zapcore.Core) zapcore.Core {
		return zapcore.NewTee(core, &recorder{LevelEnabler: max(zapcore.LevelOf(core), zap.InfoLevel), to: &recent})
	}))
}

// recorder is a zapcore.Core that writes redacted lines to a history.
type recorder struct {
	zapcore.LevelEnabler
	to     *history
	fields []zap.Field
}

func (r *recorder) With(fields []zap.Field) zapcore.Core {
	return &recorder{r.LevelEnabler, r.to, slices.Concat(r.fields, fields)}
}

func (r *recorder) Check(e zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if r.Enabled(e.Level) {
		return checked.AddCore(e, r)
	}
	return checked
}

func (r *recorder) Sync() error { return nil }

// Write copies the fields. Redacting and encoding them is left to the reader: the writer may be an
// event loop.
func (r *recorder) Write(e zapcore.Entry, fields []zap.Field) error {
	values := zapcore.NewMapObjectEncoder()
	for _, f := range slices.Concat(r.fields, fields) {
		f.AddTo(values)
	}
	for name, value := range values.Fields {
		values.Fields[name] = admitted(name, value)
	}
	r.to.add(e.Level, line{Time: e.Time, Level: e.Level.String(), Logger: e.LoggerName, Message: clip(e.Message), Fields: values.Fields})
	return nil
}

// admitted returns the part of a field that is kept.
func admitted(name string, value any) any {
	switch v := value.(type) {
	case bool, int, int8, int16, int32, int64, uint, uint8, uint16, uint32, uint64, time.Time:
		return v
	case time.Duration:
		return v.String()
	case string:
		if slices.Contains(identifiers, name) || slices.Contains(descriptions, name) {
			return clip(v)
		}
	}
	return redact.Mask
}

func clip(s string) string {
	if len(s) > maxText {
		return strings.Clone(s[:maxText])
	}
	return s
}

type line struct {
	Time    time.Time      `json:"time"`
	Level   string         `json:"level"`
	Logger  string         `json:"logger,omitempty"`
	Message string         `json:"message"`
	Fields  map[string]any `json:"fields,omitempty"`
	seq     uint64
}

func (l line) redacted() line {
	fields := make(map[string]any, len(l.Fields))
	for name, value := range l.Fields {
		if text, ok := value.(string); ok && slices.Contains(descriptions, name) {
			value = redact.Text(text)
		} else if ok {
			value = redact.URLs(text)
		}
		fields[name] = value
	}
	l.Message, l.Fields = redact.Text(l.Message), fields
	return l
}

// history holds the last lines of each level.
type history struct {
	mu     sync.Mutex
	levels [3][]line
	seq    uint64
}

var recent history

func (h *history) add(level zapcore.Level, l line) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.seq++
	l.seq = h.seq
	kept := &h.levels[min(level, zap.ErrorLevel)-zap.InfoLevel]
	*kept = append((*kept)[max(len(*kept)+1-linesPerLevel, 0):], l)
}

// lines returns the history as JSON lines, oldest first.
func (h *history) lines() (out []byte) {
	h.mu.Lock()
	all := slices.Concat(h.levels[:]...)
	h.mu.Unlock()
	slices.SortFunc(all, func(a, b line) int { return cmp.Compare(a.seq, b.seq) })
	for _, l := range all {
		if text, err := jsonanswer.Marshal(l.redacted()); err == nil { // only a time beyond the year 9999 fails
			out = append(append(out, text...), '\n')
		}
	}
	return out
}
