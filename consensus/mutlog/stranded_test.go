package mutlog

import (
	"errors"
	"testing"

	"pegasus/netcore/proto"
)

func TestOnlyStrandedRecordsLetTheLogGrow(t *testing.T) {
	o := small()
	o.TotalSize = 3 * o.SegmentSize
	fsys := newMem(1)
	l, _, _ := mustOpen(t, fsys, "/log", o)
	var last, committed proto.Decree
	ballot := proto.Ballot(1)
	// appendOne reports whether the log has room, and checks the number of its files.
	appendOne := func(maxFiles int) bool {
		t.Helper()
		l.AllowStranded(func(_ proto.GPID, upTo proto.Decree, b proto.Ballot) bool { return upTo > committed && b < ballot })
		mustDrain(t, l)
		if files := len(mustList(t, fsys, "/log")); files > maxFiles {
			t.Fatalf("%d files after decree %d, want at most %d", files, last, maxFiles)
		}
		r := rec(gpid(0), last+1, ballot, 300)
		err := l.Append(&r)
		if err == nil {
			last++
		} else if !errors.Is(err, ErrFull) {
			t.Fatal(err)
		}
		return err == nil
	}
	for appendOne(3) {
	}
	ballot++
	for appendOne(5) {
	}
	if n := l.Stats().Segments; n != 5 {
		t.Fatalf("%d segments after a failover, want 5", n)
	}
	maxFiles := 5
	for range 200 {
		committed = last
		l.FlushedUpTo(gpid(0), last)
		if !appendOne(maxFiles) {
			t.Fatalf("no room after the flush of decree %d", last)
		}
		maxFiles = 3 // the extra files are removed after the first round
	}
}
