package watchdog

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"pegasus/netcore/disk"
	"pegasus/netcore/health/diskspeed"
	"pegasus/netcore/proto"
)

const speedProbeFile = ".probe-speed"

// LogDisk describes the disk of the log.
type LogDisk struct {
	FS    disk.FS
	Dir   string
	Syncs bool // whether the log syncs its writes; a probe does the same
	Clock func() int64
}

// LogSpeed measures a LogDisk by the rules of package diskspeed. Its methods may be called from any
// goroutine, and only Run blocks.
type LogSpeed struct {
	LogDisk

	mu    sync.Mutex
	meter diskspeed.Meter

	// probeFile stays open between probes, because creating a file takes longer than a log write.
	probeFile disk.File
}

// Wrote records a write of a shard's log.
func (s *LogSpeed) Wrote(took time.Duration, bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.meter.Wrote(took, bytes)
}

// Report returns the report for the meta leader.
func (s *LogSpeed) Report() *proto.DiskSpeed {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.meter.Report(s.Clock())
}

// TakeVerdict records the meta leader's answer.
func (s *LogSpeed) TakeVerdict(v *proto.DiskVerdict) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.meter.TakeVerdict(s.Clock(), v)
}

// Run measures until stop is closed.
func (s *LogSpeed) Run(stop <-chan struct{}) {
	defer s.removeProbe()
	tick := time.NewTicker(diskspeed.Period)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			s.tick(diskTraffic())
		case <-stop:
			return
		}
	}
}

func (s *LogSpeed) tick(traffic uint64) {
	s.mu.Lock()
	due := s.meter.Tick(s.Clock(), traffic)
	s.mu.Unlock()
	if !due {
		s.removeProbe()
		return
	}
	// A failed probe yields no sample. Package datadir reports full and failed disks.
	took, err := s.probe()
	if err != nil {
		s.removeProbe()
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.meter.Probed(s.Clock(), took)
}

func (s *LogSpeed) probe() (took time.Duration, err error) {
	if s.probeFile == nil {
		name := filepath.Join(s.Dir, speedProbeFile)
		_ = s.FS.Remove(name) // left by a crash; Create reports any other obstacle
		file, err := s.FS.Create(name)
		if err != nil {
			return 0, err
		}
		s.probeFile = file
	}
	began := s.Clock()
	if _, err = s.probeFile.WriteAt([]byte("probe\n"), 0); err == nil && s.Syncs {
		err = s.probeFile.Datasync()
	}
	return time.Duration(s.Clock() - began), err
}

func (s *LogSpeed) removeProbe() {
	if s.probeFile != nil {
		_ = s.probeFile.Close() // its content is worthless
		_ = s.FS.Remove(filepath.Join(s.Dir, speedProbeFile))
		s.probeFile = nil
	}
}

// diskTraffic returns the bytes that the process has read from and written to block devices, or 0
// if the kernel does not count them.
func diskTraffic() (total uint64) {
	text, _ := os.ReadFile("/proc/self/io")
	for line := range bytes.Lines(text) {
		name, value, _ := bytes.Cut(bytes.TrimSpace(line), []byte(": "))
		if string(name) == "read_bytes" || string(name) == "write_bytes" {
			n, _ := strconv.ParseUint(string(value), 10, 64)
			total += n
		}
	}
	return total
}
