package loop

import (
	"testing"
	"time"
)

// A long turn is shown for a minute at least, and forgotten within two.
func TestLongestTurnIsRemembered(t *testing.T) {
	var l longest
	second := int64(time.Second)
	for s := range int64(150) {
		l.pass(s * second)
		if s == 30 {
			l.took(second / 10)
		}
		l.took(1000)
		if shown := l.value() >= 100*time.Millisecond; s >= 30 && s < 90 && !shown || s >= 150 && shown || s < 30 && shown {
			t.Errorf("%v after %d s", l.value(), s)
		}
	}
	if l.value() != 1000 {
		t.Errorf("%v in the end", l.value())
	}
}
