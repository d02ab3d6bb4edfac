package archive

import (
	"context"
	"errors"
	"io"
	"math"
	"path/filepath"
	"testing"
	"time"

	format "pegasus/engine/format/archive"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

// crashingStore refuses all changes after a number of them.
type crashingStore struct {
	objstore.Store
	changes int
}

var errCrashed = errors.New("crashed")

func (s *crashingStore) Write(ctx context.Context, name string, from io.ReadSeeker, size int64) (objstore.Info, error) {
	if s.changes--; s.changes < 0 {
		return objstore.Info{}, errCrashed
	}
	return s.Store.Write(ctx, name, from, size)
}

func (s *crashingStore) Remove(ctx context.Context, name string) error {
	if s.changes--; s.changes < 0 {
		return errCrashed
	}
	return s.Store.Remove(ctx, name)
}

var idlePartition = format.Partition{Root: "r", GPID: proto.GPID{App: 1}}

const idleDecree = 5

// archiveIdle runs the rounds that are due at a time for a partition without writes.
func archiveIdle(ctx context.Context, store objstore.Store, pos *Position, wall int64) {
	for more := true; more; {
		p := Part{Position: pos, GPID: idlePartition.GPID, Committed: idleDecree, Inherited: idleDecree, Wall: wall, Slack: time.Second}
		p.Now = max(wall, p.owed())
		round := Begin(fakeLog{1}, &objstore.Backups{Root: idlePartition.Root}, []Part{p})
		round.provider = func(string) (objstore.Store, error) { return store, nil }
		round.Run(ctx)
		more = round.End(fakeLog{1}, func(proto.GPID, proto.Decree) {})
	}
}

// The primary crashes at each step of withdrawing the only segment of its chain.
func TestChainSurvivesACrashDuringAWithdrawal(t *testing.T) {
	ahead, back := step{from: start + second, to: start + hour}, step{from: start + hour + second, to: start + 2*second, corrects: true}
	for changes, crashed := 0, true; crashed; changes++ {
		dir := t.TempDir()
		store, err := objstore.Open(objstore.Settings{Type: objstore.TypeLocal, Root: dir})
		if err != nil {
			t.Fatal(err)
		}
		var primary, successor Position
		crashing := &crashingStore{store, math.MaxInt}
		archiveIdle(t.Context(), crashing, &primary, start)
		primary.stepped(ahead)
		archiveIdle(t.Context(), crashing, &primary, ahead.to)
		primary.stepped(back)
		crashing.changes = changes
		archiveIdle(t.Context(), crashing, &primary, back.to)
		crashed = crashing.changes < 0

		successor.steps = []step{ahead, back}
		archiveIdle(t.Context(), store, &successor, start+10*second)
		archiveIdle(t.Context(), store, &successor, start+20*second)
		if successor.chain != primary.chain {
			t.Errorf("crash after %d changes: the chain is %+v, want %+v", changes, successor.chain, primary.chain)
		}
		base := format.Base{Decree: idleDecree, Time: time.UnixMicro(start)}
		if err := format.Check(t.Context(), store, idlePartition, base, time.UnixMicro(start+15*second)); err != nil {
			t.Errorf("crash after %d changes: %v", changes, err)
		}
		if format.Check(t.Context(), store, idlePartition, base, time.UnixMicro(start+30*second)) == nil {
			t.Errorf("crash after %d changes: a time in the future can be restored", changes)
		}
		if segments, _ := filepath.Glob(filepath.Join(dir, idlePartition.Dir(), "*/*/[0-9]*")); !crashed && len(segments) != 1 {
			t.Errorf("segments without a crash: %q, want one", segments)
		}
	}
}
