package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/tabular/files"
	"pegasus/clientlib/zstd"
)

// Cluster is a cluster by its name, or by the addresses of its metas when it has none.
type Cluster struct {
	Name  string
	Metas []string
}

// Settings are what a configuration file says. The zero value is usable.
type Settings struct {
	Clusters []Cluster
	// TLS has how to connect to clusters, by their names. Others are connected to as the
	// environment says.
	TLS map[string]*clientlib.TLSFiles
	// Logins has whom to log in as at clusters, by their names. At others it is whom the
	// environment names.
	Logins map[string]Login
	// Default names the cluster to use when none is asked for; empty: the first.
	Default string
	// Timeout is how long an operation may take; 0 means DefaultTimeout.
	Timeout time.Duration
	// Providers is the configuration file of a server that has the places of backups, "" for none.
	Providers string
	// Colour overrides that of Options.
	Colour *bool
	// History is the file that keeps the lines typed, empty for none; HistorySize is how many.
	History     string
	HistorySize int
}

// DefaultTimeout is how long an operation may take when nobody says otherwise.
const DefaultTimeout = 10 * time.Second

// Options are what the program around the shell gives it.
type Options struct {
	// Load reads the configuration file; an empty path means the usual place, where there may be none.
	Load func(path string) (Settings, error)
	In   io.Reader
	Out  io.Writer
	Err  io.Writer
	// Terminal says that In and Out are a terminal, so that questions can be asked; Colour that Out shall be coloured.
	Terminal, Colour bool
	// Hidden asks a person for what must not be seen, such as a password; nil if there is no
	// terminal for that.
	Hidden func(question string) (string, error)
	// ErrTerminal says that Err is a terminal, so that progress may be drawn there.
	ErrTerminal bool
	// ErrConcurrent says that any goroutine may write to Err, so that long waits can be reported
	// there although it is not a terminal.
	ErrConcurrent bool
	// Place finds a provider of files by its name; nil if the program has none.
	Place func(name string) (files.Place, error)
	// Replica is the path of pegasus-replica, whose offline tools read the files of a server; empty: not found.
	Replica string
	Version string
	// AdjustClient, if set, changes the options of every client of the cluster, for a simulation.
	AdjustClient func(*clientlib.Options)
	// IgnoreInterrupts leaves the signals to the program. Virtual time cannot wait for them.
	IgnoreInterrupts bool
}

// Shell is a session. It is used by one goroutine.
type Shell struct {
	Opt      Options
	Start    startFlags
	Settings Settings
	loaded   bool

	Cluster Cluster
	Called  string            // what a cluster without a name in the configuration calls itself
	Client  *clientlib.Client // nil until a command needs it
	Table   string            // in use, empty for none
	Timeout time.Duration
	// EscapeAll prints every byte of keys and values as \xHH.
	EscapeAll bool
	// Encodings are how parts of records are written; nil is as without a choice.
	Encodings  [Parts]*encoding
	compressed bool // values, with zstd

	// JSONErrors makes Say print JSON. Every command line sets it.
	JSONErrors bool
	// InSession says that Options.In has commands.
	InSession bool
	Asker     *asker
	Waiting   WaitNotifier
	// passwords were typed in, by user and cluster. unasked keeps completions from asking for one.
	passwords map[[2]string]string
	unasked   bool
}

// startFlags are the flags in front of the command.
type startFlags struct {
	Cluster, Config, Table string
	Encoding, Compression  string
	JSON                   bool
	Timeout                time.Duration
	TLS                    tlsFlags
	Login                  LoginFlags
}

// New returns a shell that is not connected to anything yet.
func New(o Options) *Shell {
	s := &Shell{Opt: o, Asker: newAsker(o.In)}
	if o.ErrTerminal || o.ErrConcurrent {
		s.Waiting.Say = s.sayWaiting
	}
	return s
}

// Close ends the connections to the cluster.
func (s *Shell) Close() { s.Disconnect() }

func (s *Shell) Disconnect() {
	if s.Client != nil {
		_ = s.Client.Close() // always nil
		s.Client = nil
	}
}

// Load reads the configuration once, and takes over what the flags in front of the command say.
func (s *Shell) Load() error {
	if s.loaded {
		return nil
	}
	settings, err := s.Opt.Load(s.Start.Config)
	if err != nil {
		return UsageError{Err: err}
	}
	s.Settings = settings
	if settings.Colour != nil {
		s.Opt.Colour = *settings.Colour
	}
	s.Timeout = DefaultTimeout
	if settings.Timeout > 0 {
		s.Timeout = settings.Timeout
	}
	if s.Start.Timeout > 0 {
		s.Timeout = s.Start.Timeout
	}
	if s.Start.Encoding != "" {
		if err := s.EncodeAll(s.Start.Encoding); err != nil {
			return err
		}
	}
	if s.Start.Compression != "" {
		if err := s.Compress(s.Start.Compression); err != nil {
			return err
		}
	}
	s.Table = s.Start.Table
	s.loaded = true
	return nil
}

// Choose finds a cluster by name, by a list of addresses, or the default one.
func (s *Shell) Choose(name string) (Cluster, error) {
	if name == "" {
		name = s.Settings.Default
	}
	if name == "" && len(s.Settings.Clusters) > 0 {
		return s.Settings.Clusters[0], nil
	}
	for _, c := range s.Settings.Clusters {
		if c.Name == name {
			return c, nil
		}
	}
	metas := strings.Split(name, ",")
	for _, m := range metas {
		if _, _, err := net.SplitHostPort(m); err != nil {
			known := make([]string, 0, len(s.Settings.Clusters))
			for _, c := range s.Settings.Clusters {
				known = append(known, c.Name)
			}
			return Cluster{}, Usagef("unknown cluster %q: want one of %s, or the addresses of its meta servers (HOST:PORT,HOST:PORT)",
				name, strings.Join(known, ", "))
		}
	}
	return Cluster{Metas: metas}, nil
}

// Connect makes the client of the cluster. It does not dial: the first request does.
func (s *Shell) Connect() (*clientlib.Client, error) {
	if s.Client != nil {
		return s.Client, nil
	}
	if err := s.Load(); err != nil {
		return nil, err
	}
	if len(s.Cluster.Metas) == 0 {
		c, err := s.Choose(s.Start.Cluster)
		if err != nil {
			return nil, err
		}
		s.Cluster = c
	}
	o, err := s.ClientOptions(&s.Cluster)
	if err != nil {
		return nil, err
	}
	o.MetaPatience = MetaRefusalTimeout
	client, err := clientlib.Dial(o)
	if err != nil {
		return nil, UsageError{Err: err}
	}
	s.Client = client
	return client, nil
}

// ClientOptions say how to connect to a cluster.
func (s *Shell) ClientOptions(c *Cluster) (clientlib.Options, error) {
	o := clientlib.Options{Metas: c.Metas, Timeout: s.Timeout, TLSFiles: s.tls(c), Observer: &s.Waiting}
	o.Logger = slog.New(slog.DiscardHandler) // the commands know the Redis layouts
	if s.compressed {
		o.Compressor = zstd.New()
	}
	err := s.LogIn(c, &o)
	if s.Opt.AdjustClient != nil {
		s.Opt.AdjustClient(&o)
	}
	return o, err
}

func (s *Shell) Admin() (admin.Admin, error) {
	c, err := s.Connect()
	if err != nil {
		return admin.Admin{}, err
	}
	return admin.New(c), nil
}

// ErrNoTable is the answer to a data command without a table.
var ErrNoTable = errors.New("no table selected: run `use TABLE`, or pass --table TABLE")

// Open returns the table in use.
func (s *Shell) Open(ctx context.Context) (*clientlib.Table, error) {
	c, err := s.Connect()
	if err != nil {
		return nil, err
	}
	if s.Table == "" {
		return nil, UsageError{Err: ErrNoTable}
	}
	return c.OpenTable(ctx, s.Table)
}

func (s *Shell) ClusterName() string {
	return cmp.Or(s.Cluster.Name, s.Called, strings.Join(s.Cluster.Metas, ","))
}

// UsageError is a mistake of the person at the keyboard.
type UsageError struct{ Err error }

func (e UsageError) Error() string { return e.Err.Error() }

func (e UsageError) Unwrap() error { return e.Err }

func Usagef(format string, args ...any) error { return UsageError{Err: fmt.Errorf(format, args...)} }

// QuietError is a failure that is part of the output; only the exit code has to tell it.
type QuietError struct{ Err error }

func (e QuietError) Error() string { return e.Err.Error() }

func (e QuietError) Unwrap() error { return e.Err }

// Counted is a number of records in words.
func Counted(n int) string {
	if n == 1 {
		return "1 record"
	}
	return fmt.Sprintf("%d records", n)
}

var (
	ErrNotFound = errors.New("record not found")
	ErrDeclined = errors.New("not confirmed, nothing was changed")
	// errUnsure is the answer to a command that destroys something, when nobody can be asked.
	errUnsure = errors.New("destructive command: pass --yes to confirm")
	// ErrNotAll is a command that did some of its work; what it printed tells which.
	ErrNotAll = errors.New("some operations failed")
)

// The exit codes of pegasus-shell.
const (
	ExitOK       = 0
	ExitFailed   = 1 // the cluster refused, or the work failed
	ExitUsage    = 2 // the command line, or the configuration file
	ExitNotFound = 3 // there is no such record
	ExitNoAnswer = 4 // nobody answered in time; a write may have happened
	ExitPartly   = 5 // an import is done but for rows that were rejected
)

// ExitCode tells the exit code of an error of this package.
func ExitCode(err error) int {
	var usage UsageError
	var offline OfflineError
	var op *net.OpError
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &offline) && offline.Code > 0:
		return offline.Code
	case errors.As(err, &usage):
		return ExitUsage
	case errors.Is(err, ErrNotFound):
		return ExitNotFound
	case errors.Is(err, ErrRejected):
		return ExitPartly
	case errors.Is(err, clientlib.ErrTimeout), errors.Is(err, clientlib.ErrUnknownOutcome), errors.Is(err, clientlib.ErrNoMeta),
		errors.Is(err, clientlib.ErrSessionReset), errors.Is(err, context.DeadlineExceeded), errors.As(err, &op):
		return ExitNoAnswer
	}
	return ExitFailed
}
