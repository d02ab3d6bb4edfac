package conf

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// Logging says what a daemon logs and where to.
type Logging struct {
	Level  string `toml:"level" allow:"debug|info|warn|error"`
	File   string `toml:"file" allow:"path?"`
	Format string `toml:"format" allow:"text|json"`
}

func defaultLogging() Logging { return Logging{Level: "info", Format: "text"} }

// LineWriter takes the lines of the log. Close writes what is left.
type LineWriter interface {
	io.Writer
	Sync() error
	Close() error
}

// Open returns the logger that l describes and a function that flushes and closes it. Without a
// file it writes to standard error. A file is appended to; its folder is made. What through
// returns, if it is given, takes the lines first, for whoever must not wait for a disk, or for the
// reader of a pipe.
func (l Logging) Open(through ...func(io.Writer) LineWriter) (*zap.Logger, func(), error) {
	level, err := zapcore.ParseLevel(l.Level)
	if err != nil {
		return nil, nil, fmt.Errorf("logging.level: %w", err)
	}
	var out zapcore.WriteSyncer = os.Stderr
	file := &LogFile{path: l.File}
	if l.File != "" {
		if err := file.Reopen(); err != nil {
			return nil, nil, fmt.Errorf("logging.file: %w", err)
		}
		out = file
	}
	format := zap.NewProductionEncoderConfig()
	format.EncodeTime = zapcore.RFC3339NanoTimeEncoder
	encoder := zapcore.NewJSONEncoder(format)
	if l.Format == "text" {
		format.EncodeTime = zapcore.ISO8601TimeEncoder
		format.EncodeLevel = zapcore.CapitalLevelEncoder
		format.EncodeDuration = zapcore.StringDurationEncoder
		encoder = zapcore.NewConsoleEncoder(format)
	}
	lines, closeLines := zapcore.Lock(out), func() error { return nil }
	for _, wrap := range through {
		w := wrap(out)
		lines, closeLines = w, w.Close
	}
	log := zap.New(zapcore.NewCore(encoder, lines, level), zap.AddCaller(), zap.AddStacktrace(zapcore.DPanicLevel))
	return log, func() {
		// A terminal or a pipe cannot be synced; that is not worth a word at exit.
		_ = log.Sync()
		_ = closeLines()
		if f := file.current.Load(); f != nil {
			_ = f.Close()
		}
	}, nil
}

// LogFile is the writer that Open passes to through if the log has a file. It takes no lock, so
// that a write to a hung disk does not delay the exit.
type LogFile struct {
	path    string
	current atomic.Pointer[os.File]
}

// Reopen switches to the file that is now at the path, and creates it if necessary. After an error
// the previous file stays in use.
func (l *LogFile) Reopen() error {
	if err := os.MkdirAll(filepath.Dir(l.path), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(l.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	if old := l.current.Swap(f); old != nil {
		_ = old.Close() // the new file is in use either way
	}
	return nil
}

// Write implements io.Writer.
func (l *LogFile) Write(b []byte) (int, error) {
	for {
		f := l.current.Load()
		if n, err := f.Write(b); !errors.Is(err, os.ErrClosed) || f == l.current.Load() {
			return n, err
		}
	}
}

// Sync implements zapcore.WriteSyncer.
func (l *LogFile) Sync() error { return l.current.Load().Sync() }
