package duplicate

import (
	"strings"
	"testing"
	"time"

	"pegasus/consensus/mutlog"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// logged is a log with mutations of a partition, one a second.
func logged(t *testing.T, first, last proto.Decree, at func(proto.Decree) int64) *mutlog.Log {
	t.Helper()
	log, _, err := mutlog.Open(disk.NewMem(1), "/log", mutlog.Options{
		SegmentSize: 1 << 20, TotalSize: 4 << 20, MaxPending: 64 << 10, MaxRecord: 32 << 10, MaxPartitions: 4,
	}, func(mutlog.Record) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	for d := first; d <= last; d++ {
		if err := log.Append(&mutlog.Record{GPID: proto.GPID{App: 1}, Ballot: 1, Decree: d, Timestamp: at(d)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := log.Drain(nil); err != nil {
		t.Fatal(err)
	}
	return log
}

// The lag is that of the oldest unsent write, even after a change of primary, and an unknown lag is
// never reported as 0.
func TestLagOutlivesPrimaries(t *testing.T) {
	const created = 1_000_000 // seconds
	wall := func(seconds int64) int64 { return (created + seconds) * 1e6 }
	for _, c := range []struct {
		name      string
		confirmed proto.Decree
		first     proto.Decree // in the log
		newest    int64        // the newest delivered write that the meta servers know of
		copy      bool
		paused    bool
		want      time.Duration // 100 seconds after the duplication was made
	}{
		{name: "nothing waits", confirmed: 9, first: 1},
		{name: "some writes wait", confirmed: 5, first: 1, want: 94 * time.Second},
		{name: "they wait because somebody wants it", confirmed: 5, first: 1, paused: true, want: 94 * time.Second},
		{name: "their log has gone", confirmed: 2, first: 6, newest: wall(2), copy: true, want: 98 * time.Second},
		{name: "their log has gone, and nobody knows how old they are", confirmed: 2, first: 6, copy: true, want: 100 * time.Second},
		{name: "everything waits", confirmed: -1, first: 1, copy: true, want: 100 * time.Second},
	} {
		log := logged(t, c.first, 9, func(d proto.Decree) int64 { return wall(int64(d)) })
		d := &proto.TableDuplication{
			ID: created, Copy: c.copy, Paused: c.paused, Confirmed: []proto.Decree{c.confirmed}, Newest: map[int32]int64{0: c.newest},
		}
		pos, now := &Position{}, int64(5*time.Second) // since the server was started
		r := Begin(log, d, &proto.AppInfo{}, 1, now, []Part{part(pos, 9)})
		lag := func() time.Duration { return time.Duration(pos.States(9, now)[0].Lag) * time.Millisecond }
		if c.want == 0 {
			r.End(now) // it has only checked the watermarks
			if !r.parts[0].idle || lag() != 0 || !pos.Idle([]proto.TableDuplication{*d}, 9, now) {
				t.Errorf("%s: a lag of %v", c.name, lag())
			}
			continue
		}
		if lag() >= 0 || pos.Lag(9, now) >= 0 {
			t.Errorf("%s: a lag of %v, though nobody has looked", c.name, lag())
		}
		r.EstimateLag(time.UnixMicro(wall(100)))
		r.ApplyLag()
		if lag() != c.want || pos.Lag(9, now) != c.want {
			t.Errorf("%s: a lag of %v, %v; want %v", c.name, lag(), pos.Lag(9, now), c.want)
		}
		now += int64(time.Minute)
		if lag() != c.want+time.Minute {
			t.Errorf("%s: a minute later %v", c.name, lag())
		}
		r.Release()
		r.End(now)
	}
}

// If the remote table is replaced or dropped, the table that a fail-over would use has none of the
// confirmed writes.
func TestLagWhenTheTableIsReplaced(t *testing.T) {
	const created = 1_000_000
	d := &proto.TableDuplication{ID: created, Copy: true, Metas: []string{"there:1"}, Confirmed: []proto.Decree{9}, There: map[int32]int32{0: 7}}
	pos, now := &Position{}, int64(0)
	look := func(found func(r *Round)) proto.DuplicationState {
		t.Helper()
		now += pollInterval
		r := Begin(fakeLog{1}, d, &proto.AppInfo{}, 1, now, []Part{part(pos, 9)})
		if r == nil {
			t.Fatal("nobody asks")
		}
		found(r)
		r.End(now)
		if r = Begin(fakeLog{1}, d, &proto.AppInfo{}, 1, now, []Part{part(pos, 9)}); r != nil {
			r.EstimateLag(time.UnixMicro((created + 3600) * 1e6))
			r.ApplyLag()
		}
		return pos.States(9, now)[0]
	}
	if s := look(func(r *Round) { r.opened, r.there = 7, 7 }); s.Lag != 0 || s.Trouble != "" {
		t.Errorf("the same table: %+v", s)
	}
	if s := look(func(r *Round) { r.absent = errTableReplaced }); s.Lag != 3600_000 || s.Trouble == "" {
		t.Errorf("no table has the name: %+v", s)
	}
	if s := look(func(r *Round) { r.opened, r.there = 7, 7 }); s.Lag != 0 || s.Trouble != "" || s.Confirmed != 9 {
		t.Errorf("it has the name again: %+v", s)
	}
	if s := look(func(r *Round) { r.opened, r.there = 7, 8 }); s.Lag != 3600_000 || !strings.Contains(s.Trouble, "another table") || s.Confirmed != -1 {
		t.Errorf("another table: %+v", s)
	}
}
