package auth

import (
	"errors"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/access"
	"pegasus/netcore/lane"
	"pegasus/netcore/login"
	"pegasus/netcore/loop"
)

const (
	loginWorkers = 2
	loginQueue   = 1 << 12
	// loginRetry is the retry interval of an attempt that waits for a slot in login.Attempts, and
	// loginTimeout is its timeout.
	loginRetry   = 100 * time.Millisecond
	loginTimeout = 10 * time.Second
)

// ErrBusy refuses an attempt that the rate limiter did not admit in time.
var ErrBusy = errors.New("too many attempts to log in")

var errPassword = errors.New("user name or password is wrong")

// NewLane starts the workers that check credentials.
func NewLane() *lane.Lane { return lane.New("logins", loginWorkers, loginQueue) }

// attempt is the check of a client's credential, which runs off the loop.
type attempt struct {
	*login.Attempt
	blocks bool                // check may wait for I/O, so it must not occupy the lane
	check  func() error        // runs off the loop
	done   func(refused error) // runs on the loop

	shard   *Shard
	remote  string
	until   int64 // loop time
	refused error
}

// authenticate starts an attempt for a session.
func (a *Shard) authenticate(s *loop.Session, t *attempt) {
	t.shard, t.remote, t.until = a, s.RemoteAddr, a.Loop.Now()+int64(loginTimeout)
	t.begin()
}

// CheckPassword authenticates an HTTP or Redis client, and calls done on the loop.
func (a *Shard) CheckPassword(s *loop.Session, p *login.PasswordAttempt, done func(*access.Principal, error)) {
	var who *access.Principal
	a.authenticate(s, &attempt{
		Attempt: &p.Attempt,
		check: func() error {
			if who = p.Check(); who == nil {
				return errPassword
			}
			return nil
		},
		done: func(refused error) { done(who, refused) },
	})
}

// begin has the credential checked as soon as the limiter permits.
func (t *attempt) begin() {
	a := t.shard
	if attempts := a.Login.Attempts; attempts.Begin(t.Attempt) {
		if t.blocks {
			go t.run()
			return
		}
		if a.Checks.Submit(t.run) == nil {
			return
		}
		attempts.End(t.Attempt, false)
	}
	if a.Loop.Now() >= t.until {
		t.refused = ErrBusy
		t.finish()
		return
	}
	a.Loop.After(loginRetry, t.begin)
}

func (t *attempt) run() {
	t.refused = t.check()
	t.shard.Loop.Post(t.checked)
}

// checked takes the result on the loop. A refusal may have to wait.
func (t *attempt) checked() {
	if wait := t.shard.Login.Attempts.End(t.Attempt, login.Guessed(t.refused)); wait > 0 {
		t.shard.Loop.After(wait, t.finish)
		return
	}
	t.finish()
}

func (t *attempt) finish() {
	if t.refused != nil {
		t.shard.loginFailed(t.remote, t.User, t.refused)
	}
	t.done(t.refused)
}

// loginFailed records a refused login in the audit log and the server log.
func (a *Shard) loginFailed(remote, user string, why error) {
	a.Audit.LoginRefused(remote, user, why)
	if a.Login.Attempts.ShouldLog(remote, why) {
		a.Logger.Warn("a client could not log in",
			zap.String("address", remote), zap.String("user", user), zap.String("reason", login.Reason(why)))
	}
}
