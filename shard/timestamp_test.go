package shard

import (
	"testing"
	"time"

	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/nodetest/fixture"
)

// A restore to a moment replays the mutations with earlier timestamps. So a timestamp must not
// precede the sending of a write, even if the turn or the mutation began before that.
func TestTimestampFollowsLastWriteOfMutation(t *testing.T) {
	t.Parallel()
	for name, earlier := range map[string]int{"first write": 0, "second write": 1} {
		t.Run(name, func(t *testing.T) {
			s := newSolo(t, disk.NewMem(1), "/log")
			p := s.open(solo1, mem.New(mem.Options{}))
			var sent, stamped int64
			s.turn(func() {
				for range earlier {
					s.request(proto.CodePut, solo1, fixture.PutArgs("early", "", "v"))
				}
				for sent <= s.sh.loop.WallMicros() {
					sent = time.Now().UnixMicro()
				}
				s.request(proto.CodePut, solo1, fixture.PutArgs("late", "", "v"))
			})
			s.finish()
			s.do(func() { stamped = p.Timestamp() })
			if answered := time.Now().UnixMicro(); stamped < sent || stamped > answered {
				t.Errorf("timestamp %d, want one from %d to %d", stamped, sent, answered)
			}
		})
	}
}
