package journal

import (
	"encoding/binary"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// fsm shows a Machine to Raft. Results of entries do not travel back through Raft: the machine knows its own proposals.
type fsm struct {
	m Machine
	// changes is held while the machine changes, see Journal.Still.
	changes sync.Mutex
}

// atATime bounds the entries of one call of Apply, as a machine on a loop does nothing else until
// it is done with them.
const atATime = 32

// ApplyBatch implements raft.BatchingFSM.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	f.changes.Lock()
	defer f.changes.Unlock()
	entries := make([]Entry, 0, len(logs))
	for _, l := range logs {
		if l.Type == raft.LogCommand {
			entries = append(entries, Entry{Data: l.Data, At: stampOf(l)})
		}
	}
	var err error
	for some := range slices.Chunk(entries, atATime) {
		if err = f.m.Apply(some); err != nil {
			break
		}
	}
	results := make([]any, len(logs))
	for i := range results {
		results[i] = err
	}
	return results
}

// stamp encodes the cluster time of an entry for its Extensions, which earlier releases ignore.
func stamp(t time.Time) []byte { return binary.BigEndian.AppendUint64(nil, uint64(t.UnixMilli())) }

// stampOf returns the time of an entry in unix milliseconds. An entry of an earlier release only
// has its leader's own clock.
func stampOf(l *raft.Log) int64 {
	if len(l.Extensions) != 8 {
		return l.AppendedAt.UnixMilli()
	}
	return int64(binary.BigEndian.Uint64(l.Extensions))
}

// Apply implements raft.FSM.
func (f *fsm) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	b, err := f.m.Snapshot()
	return encoded(b), err
}

// Restore implements raft.FSM.
func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	b, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	f.changes.Lock()
	defer f.changes.Unlock()
	return f.m.Restore(b)
}

// encoded is a finished snapshot.
type encoded []byte

// Persist implements raft.FSMSnapshot.
func (e encoded) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(e); err != nil {
		sink.Cancel()
		return err
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (e encoded) Release() {}
