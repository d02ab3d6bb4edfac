package probation

import (
	"math"
	"time"

	"pegasus/netcore/health/diskspeed"
	"pegasus/netcore/proto"
)

// disks holds the servers' reports on the disks of their logs.
type disks struct {
	reports     map[proto.NodeID]diskReport
	probeUntil  int64 // a disk was suspect lately
	median      diskspeed.Median
	medianTaken int64 // the time of that judgement
}

type diskReport struct {
	proto.DiskSpeed
	at int64
}

// ReportDisk replaces a server's report on its disk, and returns the answer; nil is the zero
// verdict.
func (t *Tracker) ReportDisk(now int64, from proto.NodeID, r proto.DiskSpeed) *proto.DiskVerdict {
	if _, known := t.disks.reports[from]; !known && r.Probation > 0 && !t.OnProbation(from) {
		s := t.server(from)
		s.observeDisk(now, r, 0)
		s.inherited, s.probations = true, int(r.Probation)-1
	}
	t.disks.reports[from] = diskReport{r, now}
	var probation int32
	if diskspeed.Suspect(r) {
		t.server(from) // so that it is judged
	}
	if s := t.servers[from]; s != nil && s.inherited {
		probation = r.Probation
	} else if t.OnDiskProbation(from) {
		probation = int32(s.probations)
	}
	if diskspeed.Suspect(r) || probation > 0 {
		t.disks.probeUntil = now + t.expiry
	}
	if now >= t.disks.probeUntil {
		return nil
	}
	return &proto.DiskVerdict{Probe: true, Probation: probation}
}

// diskOf returns a server's report, which has no measurements if it has expired.
func (t *Tracker) diskOf(now int64, id proto.NodeID) proto.DiskSpeed {
	if r := t.disks.reports[id]; now-r.at <= t.expiry {
		return r.DiskSpeed
	}
	return proto.DiskSpeed{}
}

// medianDisk computes the median once per judgement, and only if a disk is in question.
func (t *Tracker) medianDisk(now int64, c Cluster) diskspeed.Median {
	if d := &t.disks; d.medianTaken != now {
		reports := make([]proto.DiskSpeed, 0, len(d.reports))
		for id := range d.reports {
			reports = append(reports, t.diskOf(now, id))
		}
		d.median, d.medianTaken = diskspeed.MedianOf(reports, c.Alive), now
	}
	return t.disks.median
}

// examineDisk reports whether a server's disk is at fault, or else has yet to prove its recovery.
func (t *Tracker) examineDisk(now int64, id proto.NodeID, s *server, c Cluster) (slow, unproven bool) {
	r, serving := t.diskOf(now, id), s.active && s.disk
	if !serving && !diskspeed.Suspect(r) {
		return false, false
	}
	median := t.medianDisk(now, c)
	return median.Slow(r), serving && c.Heard(id) && !median.Recovered(r)
}

func (r *record) observeDisk(now int64, speed proto.DiskSpeed, median time.Duration) {
	r.observe(now, proto.LinkSlow)
	r.disk, r.millis, r.median = true, int32(min(speed.UsualMicros/1000, math.MaxInt32)), median
}

// OnDiskProbation reports whether a server is on probation because of its disk.
func (t *Tracker) OnDiskProbation(id proto.NodeID) bool {
	return t.OnProbation(id) && t.servers[id].disk
}
