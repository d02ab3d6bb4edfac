package shard

import (
	"testing"
	"time"

	"pegasus/consensus"
	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/duplicate"
	"pegasus/shard/internal/storage/datadir"
)

// manualTimerHost leaves it to the test to run the scheduler's next check.
type manualTimerHost struct {
	duplicate.Host
	next func() // nil if no check is scheduled
}

func (h *manualTimerHost) Started() bool                    { return true }
func (h *manualTimerHost) After(_ time.Duration, fn func()) { h.next = fn }

func (h *manualTimerHost) runCheck() {
	if fn := h.next; fn != nil {
		h.next = nil
		fn()
	}
}

// The scheduler stops while no duplicated replica is open. The meta servers describe a table only
// when it changes, so the replica that opens must restart it.
func TestDuplicationStartsForAReplicaThatOpensLate(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log")
	p := newPartition(s.sh, proto.GPID{App: 2}, datadir.Replica{})
	s.turn(func() {
		host := &manualTimerHost{Host: s.sh.duplicator.Host}
		s.sh.duplicator.Host = host
		s.sh.setTable(&proto.TableSettings{AppID: 2, Duplications: []proto.TableDuplication{{ID: 1, Paused: true}}})
		s.sh.partitions[p.gpid] = p
		defer delete(s.sh.partitions, p.gpid)
		p.configureTable(&proto.AppInfo{Status: proto.AppAvailable, AppID: 2, PartitionCount: 1})
		host.runCheck()
		if host.next != nil {
			t.Error("the checks continue although no duplicated replica is open")
		}
		p.tasks.open(mem.New(mem.Options{}), consensus.Restored{})
		host.runCheck()
		if host.next == nil {
			t.Error("no check is scheduled for the open replica")
		}
	})
}
