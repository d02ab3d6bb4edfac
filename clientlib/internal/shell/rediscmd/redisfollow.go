package rediscmd

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"pegasus/clientlib/internal/fromredis"
	"pegasus/clientlib/internal/redisconn"
	"pegasus/clientlib/internal/shell/cli"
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
	return k.parseServer(args[0])
}

func (m *redisImporter) fromServer(server *redisconn.Server) error {
	begun, title := time.Now(), serverTitle(server)
	survey, err := fromredis.SurveyOf(m.Ctx, server)
	if err != nil {
		return serverError("importing from", server, err)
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
			err = serverError("importing from", server, err)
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
