package serversim

import (
	"slices"
	"strings"
	"time"
)

// crowdingStream keeps the choice of startCrowding apart from the other settings of a seed.
const crowdingStream = 1 << 32

// startCrowding leaves some disks only a part of their reserve for the rest of the storm, in half
// of the runs with several faults. A client checks that deletes are still accepted; those of the
// other workloads go on among their refused writes.
func startCrowding(w *world) {
	if len(w.faults) < 2 || newRandom(w.seed, crowdingStream).oneIn(2) {
		return
	}
	w.spawn(&w.troublemakers, func(r random) {
		c, table := w.newClient("deleter", r, writer), r.IntN(sharedTables)
		defer c.hangUp()
		var doomed []string
		for end := w.now() + w.storm/3; w.now() < end && w.stormGoesOn(10*time.Millisecond); {
			doomed = append(doomed, "doomed"+w.unique())
			c.do(table, "hset", doomed[len(doomed)-1], "a", "1", "b", "2")
		}
		count := pick(r, 1, 2, len(w.cluster.Replicas), len(w.cluster.Replicas))
		defer w.disturb(outage|delay|fullDisk, "disks in their reserve", count)()
		own := w.disturbances[len(w.disturbances)-1]
		for _, s := range some(r, count, w.cluster.Replicas) {
			defer s.Disk.Crowd()()
		}
		for len(doomed) > 0 && w.stormGoesOn(r.between(0, w.think)) {
			key := pick(r, doomed...)
			words := pick(r, []string{"del", key}, []string{"unlink", key}, []string{"hdel", key, "a"}, []string{"pexpire", key, "1"})
			reply, result := c.do(table, words...)
			others := slices.DeleteFunc(slices.Clone(w.disturbances), func(d *disturbance) bool { return d == own })
			switch {
			case result == succeeded:
				w.Counts["deletes on full disks"]++
			case strings.Contains(string(reply.Text), "ERR_DISK_INSUFFICIENT") && !w.smallLog && !others.during(0, w.now(), fullDisk):
				w.fail("error", "%v is refused although the disks have a reserve", words)
			}
		}
	})
}
