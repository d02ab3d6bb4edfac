package backup

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// A table's backup is one moment of it, a cut:
//
//  1. Each primary makes a checkpoint and retains the log after it.
//  2. A write barrier fixes the last decree of each partition; see package consensus/cut.
//  3. Each server rolls its checkpoints forward to those decrees and uploads them, whether or not
//     it is still the primary.
//  4. The leader publishes them by writing current_checkpoint. A server that still uploads an
//     abandoned cut therefore cannot spoil the backup.
//
// If a checkpoint is lost in step 3, or the leader changes before step 4, the table starts again.
// Files that are already at the provider are not sent again.

type cutPhase uint8

const (
	cutPreparing cutPhase = iota
	cutHolding
	cutReleasing
	cutUploading
	cutPublished
)

const (
	// barrierTimeout ends a barrier that a server does not answer. Writes do not wait for it.
	barrierTimeout = 3 * time.Second
	// The pause after a failed cut grows by cutRetryStep up to cutRetryMax.
	cutRetryStep = 200 * time.Millisecond
	cutRetryMax  = 2 * time.Second
	// maxCutFailures fails a backup after about ten minutes of attempts.
	maxCutFailures = 300
	// cutPartitionsPerServer limits the tables that a backup cuts at a time, since checkpoints keep
	// replaced files on the disks until they are uploaded.
	cutPartitionsPerServer = 16
)

// PublishCut is the task that marks the uploaded partitions of a table as backed up. Without a Cut
// it only checks that an earlier leader has done so.
type PublishCut struct {
	Backup  state.Backup
	App     int32
	Cut     int64
	Folders []string // by partition
}

// tableCut is the leader's state of a table in a consistent backup.
type tableCut struct {
	app   int32
	phase cutPhase
	id    int64 // of the last barrier
	// While the phase is cutHolding or cutReleasing: the servers, the partitions that have yet to
	// answer, and the deadline.
	primaries []cutPrimary
	pending   int
	deadline  int64

	task     uint64 // a running PublishCut
	again    int64  // no barrier or task starts before this time
	failures int
	waiting  string // the last failure
	failed   string
}

// cutPrimary is a server with the partitions that it has prepared.
type cutPrimary struct {
	control.Server
	parts []int32
}

// ordered returns the cut that the table's servers are ordered to upload, or 0.
func (t *tableCut) ordered() int64 {
	if t.phase < cutUploading {
		return 0
	}
	return t.id
}

// cutSurvey is the result of one visit of a table's partitions, which may take several steps.
type cutSurvey struct {
	phase    cutPhase // at the start; the survey is void if it or id has changed
	id       int64
	prepared map[control.Server][]int32
	folders  []string
	ready    int // partitions that are prepared or, in cutUploading, uploaded
}

// beginCuts starts as many tables as the limit allows, and returns a survey for each running one.
func (c *Controller) beginCuts(b *state.Backup, run *backupRun, tables []*state.App, out *control.Effects) map[int32]*cutSurvey {
	alive, _ := c.Census()
	room, surveys := cutPartitionsPerServer*max(alive, 1), map[int32]*cutSurvey{}
	for _, a := range tables {
		id := a.Info.AppID
		t := run.cuts[id]
		if t == nil && room > 0 {
			t = &tableCut{app: id, task: c.StartTask(&PublishCut{Backup: *b, App: id}, out)}
			run.cuts[id] = t
		}
		if t != nil && t.phase != cutPublished {
			room -= len(a.Partitions)
			surveys[id] = &cutSurvey{phase: t.phase, id: t.id, prepared: map[control.Server][]int32{}}
		}
	}
	return surveys
}

// cutServer returns the server that gets a partition's order, or why there is none.
func (c *Controller) cutServer(now control.Now, t *tableCut, g proto.GPID, p *partRun) (control.Server, string) {
	if t.phase == cutPreparing {
		return c.primaryServer(g)
	}
	m, ok := c.Reachable(p.node)
	if ok || p.final() {
		return m, ""
	}
	why := c.ServerName(p.node) + " does not respond"
	member := c.Member(p.node)
	if reconnecting := member != nil && member.Alive() && member.Link() == 0; t.phase == cutUploading && !reconnecting {
		t.restart(now, c.State().PartitionName(g)+": "+why)
	}
	return m, why
}

// add counts a partition after its order.
func (s *cutSurvey) add(m control.Server, index int32, p *partRun) {
	switch {
	case s.phase == cutPreparing && p.state.Prepared && p.node == m.ID:
		s.prepared[m] = append(s.prepared[m], index)
		s.ready++
	case s.phase == cutUploading && p.state.Step == proto.BackupDone:
		s.folders = append(s.folders, p.state.Folder)
		s.ready++
	}
}

// advanceCut takes the next step with a table after a survey.
func (c *Controller) advanceCut(now control.Now, b *state.Backup, run *backupRun, a *state.App, s *cutSurvey, out *control.Effects) {
	switch t := run.cuts[a.Info.AppID]; {
	case t == nil || t.phase != s.phase || t.id != s.id:
	case t.phase == cutHolding || t.phase == cutReleasing:
		if now.Mono >= t.deadline {
			run.abortBarrier(now, t, "a server did not answer the write barrier", out)
		}
	case s.ready < len(a.Partitions) || t.task != 0 || now.Mono < t.again:
	case t.phase == cutPreparing:
		t.id, t.deadline, t.primaries = max(t.id+1, now.Mono), now.Mono+int64(barrierTimeout), nil
		for _, m := range slices.SortedFunc(maps.Keys(s.prepared), func(a, b control.Server) int { return slices.Compare(a.ID[:], b.ID[:]) }) {
			t.primaries = append(t.primaries, cutPrimary{m, s.prepared[m]})
		}
		run.sendBarrier(t, cutHolding, out)
	case t.phase == cutUploading:
		t.task = c.StartTask(&PublishCut{Backup: *b, App: t.app, Cut: t.id, Folders: s.folders}, out)
	}
}

// sendBarrier enters a phase of the barrier.
func (r *backupRun) sendBarrier(t *tableCut, phase cutPhase, out *control.Effects) {
	t.phase, t.pending = phase, 0
	step := proto.Barrier{BackupID: r.id, App: t.app, Cut: t.id, Release: phase == cutReleasing}
	for _, m := range t.primaries {
		t.pending += len(m.parts)
		out.Send = append(out.Send, control.Send{Link: m.Link, Kind: proto.PeerBarrierOrder, Msg: &proto.BarrierOrder{Barrier: step, Parts: m.parts}})
	}
}

// abortBarrier releases the writes at once. The prepared checkpoints serve the next attempt.
func (r *backupRun) abortBarrier(now control.Now, t *tableCut, reason string, out *control.Effects) {
	if t.phase == cutHolding {
		r.sendBarrier(t, cutReleasing, out)
	}
	t.restart(now, reason)
}

// restart gives up the table's present cut.
func (t *tableCut) restart(now control.Now, reason string) {
	t.phase, t.primaries, t.waiting = cutPreparing, nil, "no consistent cut yet: "+reason
	t.failures++
	t.again = now.Mono + int64(min(time.Duration(t.failures)*cutRetryStep, cutRetryMax))
	if t.failures >= maxCutFailures {
		t.failed = fmt.Sprintf("no consistent cut in %d attempts: %s", t.failures, reason)
	}
}

// RecordBarrier takes a server's answer to a step of a write barrier.
func (c *Controller) RecordBarrier(now control.Now, m control.Server, msg *proto.BarrierState, out *control.Effects) {
	run := c.backupRunOf(msg.Barrier.BackupID)
	if run == nil {
		return
	}
	t, phase := run.cuts[msg.Barrier.App], cutHolding
	if msg.Barrier.Release {
		phase = cutReleasing
	}
	if t == nil || t.id != msg.Barrier.Cut || t.phase != phase {
		return
	}
	if len(msg.Failed) > 0 {
		for _, index := range msg.Failed {
			if p := run.parts[proto.GPID{App: t.app, Part: index}]; p != nil {
				run.reorder(p) // its checkpoint may be gone
			}
		}
		name := c.State().PartitionName(proto.GPID{App: t.app, Part: msg.Failed[0]})
		run.abortBarrier(now, t, fmt.Sprintf("%s on %s: %s", name, c.ServerName(m.ID), msg.Reason), out)
		return
	}
	switch t.pending -= int(msg.Passed); {
	case phase == cutHolding && (t.pending == 0 || plantedbug.Is(control.ReleaseBeforeAllHold)):
		run.sendBarrier(t, cutReleasing, out)
	case t.pending == 0:
		t.phase, t.primaries, t.waiting, t.again = cutUploading, nil, "", 0
	}
}

// CutPublished takes the result of a PublishCut.
func (c *Controller) CutPublished(now control.Now, do *PublishCut, e control.TaskResult) {
	run := c.backupRunOf(do.Backup.ID)
	if run == nil || run.cuts[do.App] == nil || run.cuts[do.App].task != e.ID {
		return
	}
	t := run.cuts[do.App]
	t.task = 0
	switch {
	case e.Err == proto.ErrOK:
		t.phase, t.waiting = cutPublished, ""
	case do.Cut == 0: // the table has yet to be cut
	case damaged(e.Err):
		t.failed = e.Hint
	default:
		t.waiting, t.again = e.Hint, now.Mono+int64(completeAgain)
	}
}
