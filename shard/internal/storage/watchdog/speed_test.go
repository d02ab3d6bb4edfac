package watchdog

import (
	"testing"
	"time"

	"pegasus/netcore/disk"
	"pegasus/netcore/health/diskspeed"
	"pegasus/netcore/proto"
)

// slowSyncs is a file system whose syncs advance a clock.
type slowSyncs struct {
	disk.FS
	now *int64
}

type slowFile struct {
	disk.File
	now *int64
}

const syncTime = 300 * time.Millisecond

func (s slowSyncs) Create(name string) (disk.File, error) {
	f, err := s.FS.Create(name)
	return slowFile{f, s.now}, err
}

func (f slowFile) Datasync() error {
	*f.now += int64(syncTime)
	return f.File.Datasync()
}

func TestProbeSyncsLikeTheLogAndLeavesNoFile(t *testing.T) {
	for _, syncs := range []bool{true, false} {
		var now int64
		fsys := slowSyncs{disk.NewMem(1), &now}
		if err := disk.WriteFile(fsys.FS, "/"+speedProbeFile, []byte("left by a crash")); err != nil {
			t.Fatal(err)
		}
		s := &LogSpeed{LogDisk: LogDisk{FS: fsys, Dir: "/", Syncs: syncs, Clock: func() int64 { return now }}}
		periods := func(count int) {
			for range count {
				now += int64(diskspeed.Period)
				s.tick(0)
			}
		}
		s.TakeVerdict(&proto.DiskVerdict{Probe: true})
		periods(5)
		if r := s.Report(); r.UsualMicros == 0 || (r.UsualMicros == syncTime.Microseconds()) != syncs {
			t.Errorf("syncs %v: report %+v", syncs, r)
		}
		s.Syncs = false // the disk is fast again
		periods(15)
		if names, err := fsys.List("/"); err != nil || len(names) > 0 {
			t.Errorf("syncs %v: files %q are left: %v", syncs, names, err)
		}
	}
}
