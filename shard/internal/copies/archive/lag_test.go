package archive

import (
	"testing"
	"time"

	format "pegasus/engine/format/archive"
	"pegasus/netcore/proto"
)

// A new primary whose provider is out of reach goes by the writes that the log has kept; as long as
// it does not know yet, it has no lag.
func TestLagOfANewPrimary(t *testing.T) {
	at := func(s int64) int64 { return time.Unix(1_000_000+s, 0).UnixMicro() }
	now := time.UnixMicro(at(100))
	looked := func(pos *Position) { // as Begin does
		if pos.since == 0 {
			pos.since = at(100)
		}
	}
	pos := &Position{}
	if first := pos.Oldest(fakeLog{7}, proto.GPID{App: 1}, 9); first != 7 {
		t.Errorf("the oldest write is %d", first)
	}
	if first := pos.Oldest(fakeLog{10}, proto.GPID{App: 1}, 9); first != 0 {
		t.Errorf("%d waits, which is not committed", first)
	}
	looked(pos)
	pos.WaitsSince(at(40))
	if pos.Lag(now) != 0 {
		t.Errorf("a lag of %v while the provider is asked", pos.Lag(now))
	}
	pos.trouble = "out of reach"
	looked(pos)
	pos.WaitsSince(0)
	if pos.Lag(now) != 0 {
		t.Errorf("a lag of %v while the log is read", pos.Lag(now))
	}
	pos.WaitsSince(at(40))
	if pos.Lag(now) != time.Minute {
		t.Errorf("a lag of %v, want a minute", pos.Lag(now))
	}
	pos.state = state{chain: format.Chain{Begun: at(0), First: 1}, last: format.Span{First: 1, Last: 9, Until: at(90)}}
	pos.WaitsSince(at(40))
	if pos.Lag(now) != 10*time.Second {
		t.Errorf("the archive goes on, and the lag is %v", pos.Lag(now))
	}
}
