package rediscmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"time"

	"pegasus/clientlib/internal/fromredis"
	"pegasus/clientlib/internal/redisconn"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/netcore/textfile"
)

// envRedisPassword is the variable that redis-cli also reads.
const envRedisPassword = "REDISCLI_AUTH"

var (
	serverURL       = regexp.MustCompile(`^(rediss?|unix)://`)
	looksLikeServer = regexp.MustCompile(`^[^/]+:\d+$`)
)

// server parses arguments that name a live Redis server. It returns nil if they name files.
func (k *redisFlags) server(args []string) (*redisconn.Server, error) {
	for _, a := range args {
		if serverURL.MatchString(a) && len(args) > 1 {
			return nil, cli.Usagef("a server must be the only source: run one command for each")
		}
	}
	if !serverURL.MatchString(args[0]) {
		if k.noFollow || k.passwordFile+k.authorities != "" {
			return nil, cli.Usagef("--no_follow, --redis_password_file and --redis_authorities are for a server, such as redis://HOST:6379")
		}
		return nil, nil
	}
	if k.dryRun || k.noCheck {
		return nil, cli.Usagef("--dry_run and --no_check are for files; `redis-cli --rdb FILE` makes one of a server")
	}
	u, err := url.Parse(args[0])
	if err != nil { // its text would show a password
		return nil, cli.Usagef("the address cannot be read: want redis://[USER@]HOST[:PORT]")
	}
	s := &redisconn.Server{Network: "tcp", Address: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "6379")), User: u.User.Username()}
	switch _, password := u.User.Password(); {
	case password:
		return nil, cli.Usagef("a password in the address is visible to every user of the machine: use --redis_password_file or $%s", envRedisPassword)
	case u.Scheme == "unix" && u.Host == "" && u.Path != "":
		s.Network, s.Address = "unix", u.Path
	case u.Scheme == "unix" || u.Hostname() == "":
		return nil, cli.Usagef("%s: want redis://HOST[:PORT] or unix:///PATH", args[0])
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "":
		return nil, cli.Usagef("%s: the address ends with the port; databases are chosen by --db and --skip_db", u.Host)
	}
	s.Password = os.Getenv(envRedisPassword)
	if k.passwordFile != "" {
		text, err := os.ReadFile(k.passwordFile)
		if err != nil {
			return nil, cli.UsageError{Err: err}
		}
		s.Password = strings.TrimRight(string(textfile.Text(text)), "\r\n")
	}
	if u.Scheme == "rediss" {
		s.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	if k.authorities == "" {
		return s, nil
	}
	if s.TLS == nil {
		return nil, cli.Usagef("--redis_authorities is for an address that begins with rediss://")
	}
	text, err := os.ReadFile(k.authorities)
	if err != nil {
		return nil, cli.UsageError{Err: err}
	}
	if s.TLS.RootCAs = x509.NewCertPool(); !s.TLS.RootCAs.AppendCertsFromPEM(textfile.Text(text)) {
		return nil, cli.Usagef("%s has no certificate in PEM", k.authorities)
	}
	return s, nil
}

func (m *redisImporter) fromServer(server *redisconn.Server) error {
	begun, title := time.Now(), "Redis at "+server.Address
	survey, err := fromredis.SurveyOf(m.Ctx, server)
	if errors.Is(err, redisconn.ErrLogin) && server.Password == "" {
		err = fmt.Errorf("%w Give the password in --redis_password_file or $%s", err, envRedisPassword)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", title, err)
	}
	if err := m.checkDatabasesMapped(title, survey.Keys); err != nil {
		return err
	}
	if survey.Cluster {
		m.Note("this is one node of a Redis Cluster: the keys of the other masters need a command each")
	}
	// The first interrupt requests a clean stop, so the call's context is not used.
	ctx, cancel := context.WithCancel(m.Cmd.Context())
	defer cancel()
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	f := &fromredis.Follower{Import: &m.Import, Server: server}
	finish, ended := make(chan struct{}), make(chan error, 1)
	finishing := m.noFollow
	if finishing {
		close(finish)
	}
	go func() { ended <- f.Run(ctx, finish) }()
	show := m.showFollower(f, survey)
	tick := time.NewTicker(lagRedrawn)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			show()
		case <-signals:
			if _, following := f.Lag(); finishing || !following {
				cancel()
				continue
			}
			finishing = true
			close(finish)
			printNotice(m.Call, "applying what Redis has now; a second interruption ends at once")
		case err := <-ended:
			if m.Opt.ErrTerminal {
				fmt.Fprint(m.Opt.Err, "\r\x1b[K")
			}
			if err != nil {
				err = fmt.Errorf("importing from %s: %w", title, err)
			}
			more := fmt.Sprintf(", %d changes followed", f.Changes.Load())
			if last := f.LastChange(); !last.IsZero() {
				more += fmt.Sprintf(", the last one %v before the end", time.Since(last).Round(100*time.Millisecond))
			}
			return m.report(begun, more, err)
		}
	}
}

const (
	lagRedrawn = 200 * time.Millisecond
	// lagLogged is how often a line is printed where there is no terminal.
	lagLogged = 10 * time.Second
	// caughtUp is the lag below which the application may switch.
	caughtUp = time.Second
)

// showFollower returns a function that shows the progress of f: on one line of a terminal, or else
// periodically and whenever the stage changes.
func (m *redisImporter) showFollower(f *fromredis.Follower, survey fromredis.Survey) func() {
	all := int64(0)
	for _, keys := range survey.Keys {
		all += keys
	}
	shown, at := "", time.Time{}
	return func() {
		lag, following := f.Lag()
		stage, text := "snapshot", fmt.Sprintf("%d of about %s", m.Written.Load()+m.Expired.Load()+m.Skipped.Load()+m.Omitted.Load(), countedKeys(all))
		if following {
			stage, text = "following", fmt.Sprintf("%.1f s and %d bytes behind, %d changes applied", lag.Time.Seconds(), lag.Bytes, m.Changes.Load())
			if lag.Time >= caughtUp {
				stage = "catching up"
			}
		}
		if m.Opt.ErrTerminal {
			fmt.Fprintf(m.Opt.Err, "\r%s: %s\x1b[K", stage, text)
		} else if stage != shown || time.Since(at) >= lagLogged {
			printNotice(m.Call, "%s: %s", stage, text)
			shown, at = stage, time.Now()
		}
	}
}
