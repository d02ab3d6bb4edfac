package objstore

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"
)

// retryPolicy is the retry policy of a call to a provider. After it fails, callers retry later.
type retryPolicy struct {
	attempts    int           // the maximum number of attempts
	pause       time.Duration // before the second attempt; up to twentyfold before later ones
	idleTimeout time.Duration // idle time after which a connection counts as broken
}

// defaultRetryPolicy is the default policy, whose pauses add up to about twenty seconds.
var defaultRetryPolicy = retryPolicy{attempts: 8, pause: 250 * time.Millisecond, idleTimeout: 2 * time.Minute}

// permanentError marks errors that a retry would not fix.
type permanentError struct{ error }

func (f permanentError) Unwrap() error { return f.error }

// retryLaterError marks errors that a repeated request would not fix, but a later call may.
type retryLaterError struct{ error }

func (f retryLaterError) Unwrap() error { return f.error }

// IsRefusal reports whether the provider has rejected a call for a reason that waiting does not
// change, such as a missing permission, a retention rule, a missing bucket or an invalid request.
func IsRefusal(err error) bool {
	return (errors.As(err, new(permanentError)) || errors.Is(err, ErrDenied)) && !errors.As(err, new(retryLaterError))
}

func isPermanent(err error) bool {
	var mark permanentError
	var certificate *tls.CertificateVerificationError
	return errors.As(err, &mark) || errors.As(err, new(retryLaterError)) || errors.As(err, &certificate) ||
		errors.Is(err, ErrNotFound) || errors.Is(err, ErrDenied) || errors.Is(err, ErrFull) || errors.Is(err, ErrCorrupt)
}

// retry retries a call until it succeeds, fails permanently, or runs out of attempts.
func (p retryPolicy) retry(ctx context.Context, call func() error) error {
	pause := p.pause
	for i := 1; ; i++ {
		if err := ctx.Err(); err != nil {
			return err
		}
		err := call()
		recordActivity(ctx, tried(err))
		if err == nil || isPermanent(err) {
			return err
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%w; last: %v", ctx.Err(), err)
		}
		if i == p.attempts {
			return fmt.Errorf("%d attempts failed, the last one with: %w", i, err)
		}
		select {
		case <-time.After(pause/2 + rand.N(pause)):
		case <-ctx.Done():
		}
		pause = min(2*pause, 20*p.pause)
	}
}

// section is the body of one upload attempt, a range of a file. An HTTP client may keep reading a
// body after its request has failed; revoking it keeps that from disturbing the next attempt.
type section struct {
	source  io.ReadSeeker
	start   int64
	size    int64
	sending *traffic
	ctx     context.Context

	mu      sync.Mutex
	from    io.Reader // nil before the first byte
	revoked bool
}

var errRevoked = errors.New("this attempt has ended")

func (s *section) Read(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.revoked {
		return 0, errRevoked
	}
	if s.from == nil {
		if _, err := s.source.Seek(s.start, io.SeekStart); err != nil {
			return 0, err
		}
		s.from = s.sending.sending(s.ctx, io.LimitReader(s.source, s.size))
	}
	return s.from.Read(b)
}

func (s *section) revoke() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.revoked = true
}
