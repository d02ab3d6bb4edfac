package inspect

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pegasus/engine/redis/keystore"
)

// stoppedClock is a loop whose timers never fire.
type stoppedClock struct{ now int64 }

func (c *stoppedClock) Now() int64                         { return c.now }
func (c *stoppedClock) After(time.Duration, func()) func() { return nil }

func TestFeedRepeatsLinesUntilTheyAreConfirmed(t *testing.T) {
	t.Parallel()
	l := new(Server).NewLoop(new(stoppedClock), new(keystore.Tally))
	poll := func(received map[int64]int64) *Feed {
		return l.Answer(&Query{Watch: &Watch{Monitor: 1, All: true, Received: received}}).Feed
	}
	poll(nil)
	for at := range int64(3) {
		l.Record(Origin{}, func() Line { return Line{At: at, Text: strings.Repeat("x", maxFeed/2)} })
	}
	lost, again := poll(nil), poll(nil)
	if len(lost.Lines) != 2 || len(again.Lines) != 2 || again.Lines[0].At != 0 || !again.More {
		t.Fatalf("%d lines, then %d", len(lost.Lines), len(again.Lines))
	}
	if next := poll(map[int64]int64{again.ID: again.End}); len(next.Lines) != 1 || next.Lines[0].At != 2 || next.More {
		t.Errorf("%d lines after the confirmation", len(next.Lines))
	}
}

func TestErrorCodesAreBounded(t *testing.T) {
	t.Parallel()
	c := newCounters()
	for _, reply := range []string{"-\r\n", "-lower case\r\n", "-A:B=1 x\r\n", "-" + strings.Repeat("A", 33) + " x\r\n", "-ERR x\r\n", "-ALONE\r\n"} {
		c.CountError([]byte(reply))
	}
	if len(c.errors) != 2 || c.errors["ERR"] != 5 || c.errors["ALONE"] != 1 {
		t.Errorf("counted %v", c.errors)
	}
	for i := range 26 * 26 {
		c.CountError(fmt.Appendf(nil, "-%c%c x\r\n", 'A'+i/26, 'A'+i%26))
	}
	if len(c.errors) != maxErrorCodes {
		t.Errorf("%d codes", len(c.errors))
	}
}

func TestRateIsThatOfTheLatestCompleteSecond(t *testing.T) {
	t.Parallel()
	clock := new(stoppedClock)
	l := new(Server).NewLoop(clock, new(keystore.Tally))
	l.CountRate(7, int64(5500*time.Millisecond))
	for _, step := range [][2]int64{{5900, 0}, {6100, 7}, {6900, 7}, {7100, 0}} {
		clock.now = step[0] * int64(time.Millisecond)
		if got := l.stats().Rate; got != step[1] {
			t.Errorf("at %d ms: %d, want %d", step[0], got, step[1])
		}
	}
}
