package objstore

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"
)

// The monitor's verdict on calls that fail, are rejected, hang or make progress.
func TestPulse(t *testing.T) {
	ctx, pulse := WithProgressMonitor(t.Context())
	later := func() error { return pulse.at(time.Now().Add(silentAfter)) }
	if later() != nil {
		t.Errorf("without a call: %v", later())
	}
	recordActivity(ctx, called)
	if pulse.Err() != nil || !errors.Is(later(), errSilent) {
		t.Errorf("during a call: %v, later %v", pulse.Err(), later())
	}
	refused, broken := permanentError{errors.New("refused")}, errors.New("broken")
	for _, c := range []struct{ err, want error }{{broken, broken}, {nil, nil}, {broken, broken}, {refused, nil}} {
		recordActivity(ctx, tried(c.err))
		if pulse.Err() != c.want {
			t.Errorf("after %v: %v", c.err, pulse.Err())
		}
	}
	recordActivity(ctx, ended)
	if later() != nil {
		t.Errorf("after the call: %v", later())
	}
	recordActivity(context.Background(), tried(broken)) // a context without a monitor
}

// A provider updates its caller's monitor on every retry and every transferred byte.
func TestPulseOfCalls(t *testing.T) {
	ctx, pulse := WithProgressMonitor(t.Context())
	broken := errors.New("broken")
	first := true
	if err := hasty.retry(ctx, func() error {
		if first {
			first = false
			return broken
		}
		if pulse.Err() != broken {
			t.Errorf("while it is repeated: %v", pulse.Err())
		}
		return nil
	}); err != nil || pulse.Err() != nil {
		t.Errorf("%v, %v", err, pulse.Err())
	}
	s := openWith(t, Settings{Type: TypeLocal, Root: t.TempDir()})
	if _, err := s.Write(ctx, "f", strings.NewReader("x"), 1); err != nil {
		t.Fatal(err)
	}
	before := pulse.moved
	if _, err := io.ReadAll((&traffic{together: &limits{}}).sending(ctx, strings.NewReader("x"))); err != nil || !pulse.moved.After(before) || pulse.calls != 0 {
		t.Errorf("%v, %+v", err, pulse)
	}
}
