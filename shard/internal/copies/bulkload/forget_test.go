package bulkload

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"testing"

	"go.uber.org/zap"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// unflushable are replicas on a disk that takes nothing.
type unflushable struct{}

func (unflushable) Read(context.Context, proto.GPID, func(*Replica) error) error { return nil }

func (unflushable) Flush(context.Context, proto.GPID, int64) error { return engine.ErrNoSpace }

// TestFullDiskForgetsALoad: the files may be what fills it, and the next load waits for this one.
func TestFullDiskForgetsALoad(t *testing.T) {
	g, dirs := proto.GPID{App: 1}, datadir.NewSet([]datadir.Spec{{Path: t.TempDir()}})
	staged := stagingDir(dirs.All()[0], g)
	if err := os.MkdirAll(staged, 0o750); err != nil {
		t.Fatal(err)
	}
	told := make(chan proto.LoadState, 1)
	s := New(Options{Dirs: dirs, Replicas: unflushable{}, Logger: zap.NewNop(), Tell: func(state proto.LoadState) {
		select {
		case told <- state:
		default:
		}
	}})
	defer s.Close()
	s.Order(&proto.LoadOrder{GPID: g, Load: 7, Task: proto.LoadForget})
	if state := <-told; state.Step != proto.LoadGone {
		t.Errorf("step %v (%s), want it gone", state.Step, state.Reason)
	}
	if _, err := os.Stat(staged); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("its files: %v, want them removed", err)
	}
}
