package recovery

import (
	"errors"
	"io/fs"
	"os"
	"testing"

	"pegasus/consensus/mutlog"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// Saved mutations may have been acknowledged, so they return to the log even if a neighbour has
// filled it and they need several segments.
func TestSalvagedRecordsReturnToAFullLog(t *testing.T) {
	const segments, saved = 3, 100
	s := newServer(t)
	o := s.settings(1)
	o.Log.TotalSize = segments * o.Log.SegmentSize
	uncommitted := func(g proto.GPID, d proto.Decree) mutlog.Record {
		rec := record(g, d, 0)
		rec.Payload = make([]byte, o.Log.MaxRecord)
		return rec
	}
	n, err := Start(o)
	testenv.Must(t, err)

	neighbour, salvaged := proto.GPID{App: 1}, proto.GPID{App: 2}
	testenv.Must(t, s.create(neighbour).Store.Close())
	var logged proto.Decree
	for {
		rec := uncommitted(neighbour, logged+1)
		err := n.Logs[0].Append(&rec)
		if errors.Is(err, mutlog.ErrFull) {
			break
		}
		testenv.Must(t, errors.Join(err, n.Logs[0].Drain(nil)))
		logged++
	}
	r := s.create(salvaged)
	var tail []mutlog.Record
	for d := range proto.Decree(saved) {
		tail = append(tail, uncommitted(salvaged, d+1))
	}
	testenv.Must(t, errors.Join(mutlog.SaveRecords(r.Dir.Files(), r.Dir.Salvage(), salvaged, tail), r.Store.Close()))
	s.stop(n)

	for range 2 { // the second start has only the log
		n, err = Start(o)
		testenv.Must(t, err)
		want(t, n.Replicas[neighbour], 0, logged)
		want(t, n.Replicas[salvaged], 0, saved)
		if _, err := os.Stat(r.Dir.Salvage()); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the salvage file remains: %v", err)
		}
		// The saved records fill four segments, and one more is the spare.
		if used, limit := n.Logs[0].UsedBytes(), (segments+5)*o.Log.SegmentSize; used > limit {
			t.Errorf("the log has %d bytes, want at most %d", used, limit)
		}
		s.stop(n)
	}
}
