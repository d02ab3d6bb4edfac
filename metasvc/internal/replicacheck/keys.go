package replicacheck

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"pegasus/netcore/proto"
)

const (
	// maxKeySteps bounds the steps that run in the cluster. A server runs at most one.
	maxKeySteps = 32
	// walksPerStep lets one step check many small partitions.
	walksPerStep = 64
	// A step gets minStepTimeout, and twice as long after each timeout on its server: a large key
	// is examined in one request.
	minStepTimeout = 20 * time.Second
	maxStepTimeout = 20 * time.Minute
)

// KeyPartition is a partition as the job check_keys sees it.
type KeyPartition struct {
	GPID          proto.GPID
	Table, Layout string
	Count         int    // partitions of the table
	Primary       string // its address; "" if it has none that is available
	Splitting     bool   // the table is being split
}

// MalformedKey is a Redis key whose records no Redis commands could have produced.
type MalformedKey struct {
	Table, Name, Problem string
	Repaired             bool
	Refusal              string // why the primary did not repair it
}

// KeyWalk is the progress through the keys of a partition.
type KeyWalk struct {
	KeyPartition
	From    []byte         // the cursor of the scan
	Pending []MalformedKey // await their repair, which precedes further scanning
	repair  bool
	scanned bool

	// The results of the current step.
	Examined int64
	Settled  []MalformedKey
	Err      error

	table *keyTable
}

// Done reports whether no request is left.
func (w *KeyWalk) Done() bool { return w.scanned && len(w.Pending) == 0 }

// Scanned takes the reply to a scan. An empty cursor ends the partition.
func (w *KeyWalk) Scanned(next []byte, examined int64, found []MalformedKey) {
	w.From, w.scanned, w.Examined = next, len(next) == 0, w.Examined+examined
	if w.repair {
		w.Pending = found
	} else {
		w.Settled = append(w.Settled, found...)
	}
}

// Settle ends the repair of the first pending key. refusal is empty if it succeeded.
func (w *KeyWalk) Settle(refusal string) {
	k := w.Pending[0]
	k.Repaired, k.Refusal = refusal == "", refusal
	w.Pending, w.Settled = w.Pending[1:], append(w.Settled, k)
}

// KeyStep is an asynchronous task: a short spell of requests to one primary. The task owns the step
// until it has ended, and advances the walks in their order.
type KeyStep struct {
	Primary  string
	Walks    []KeyWalk
	Timeout  time.Duration
	TimedOut bool

	job   *KeyJob
	began int64
}

// KeyJob is the progress and the findings of a job check_keys.
type KeyJob struct {
	repair   bool
	tables   map[int32]*keyTable
	repaired keyList // outlasts the restart of a table, which does not find these keys again
}

// NewKeyJob returns a job that has checked nothing yet.
func NewKeyJob(repair bool) *KeyJob { return &KeyJob{repair: repair, tables: map[int32]*keyTable{}} }

// keyTable is the check of a table at one partition count.
type keyTable struct {
	count     int
	parts     map[int32]keyProgress
	examined  int64
	remaining keyList
}

type keyProgress struct {
	from          []byte
	pending       []MalformedKey
	scanned, busy bool
	trouble       string // the error of the last step
	retryAt       int64
}

// keyServer is the throttle of a primary, which all jobs share.
type keyServer struct {
	user      *KeyJob // of the last step
	busy      bool
	restUntil int64
	timeout   time.Duration
}

// KeyScheduler starts the steps of all jobs check_keys. The zero value is ready.
type KeyScheduler struct {
	servers map[string]keyServer
	running int
}

// KeyRound is one visit of all partitions of a job. It collects the next steps.
type KeyRound struct {
	All, Left int64
	Waiting   string

	scheduler *KeyScheduler
	job       *KeyJob
	walks     map[string][]KeyWalk // by primary
}

// Round begins a visit of the partitions of a job.
func (s *KeyScheduler) Round(j *KeyJob) *KeyRound {
	return &KeyRound{scheduler: s, job: j, walks: map[string][]KeyWalk{}}
}

// Visit counts a partition, and notes the work that is left in it.
func (r *KeyRound) Visit(now int64, p KeyPartition) {
	t := r.job.tables[p.GPID.App]
	// A split moves keys behind the cursors, so the table is checked again when it has ended.
	if t == nil || t.count != p.Count {
		t = &keyTable{count: p.Count, parts: map[int32]keyProgress{}}
		r.job.tables[p.GPID.App] = t
	}
	at, server := t.parts[p.GPID.Part], r.scheduler.servers[p.Primary]
	r.All++
	if at.scanned && len(at.pending) == 0 {
		return
	}
	r.Left++
	waiting := at.trouble
	switch {
	case p.Splitting:
		waiting = "the table is being split"
	case p.Primary == "":
		waiting = "the primary is not available"
	case at.busy || now < at.retryAt:
	case server.busy || now < server.restUntil:
		if server.user != r.job {
			waiting = "another job is checking keys on " + p.Primary
		}
	case len(r.walks[p.Primary]) < walksPerStep:
		r.walks[p.Primary] = append(r.walks[p.Primary], KeyWalk{
			KeyPartition: p, From: at.from, Pending: at.pending, repair: r.job.repair, scanned: at.scanned, table: t,
		})
	}
	if waiting != "" && r.Waiting == "" {
		r.Waiting = fmt.Sprintf("partition %d of table %s: %s", p.GPID.Part, p.Table, waiting)
	}
}

// Start ends the round, and returns the steps to run. Each must be passed to Finish.
func (r *KeyRound) Start(now int64) (steps []*KeyStep) {
	s := r.scheduler
	if s.servers == nil {
		s.servers = map[string]keyServer{}
	}
	for _, primary := range slices.Sorted(maps.Keys(r.walks)) {
		server := s.servers[primary]
		if server.busy || s.running == maxKeySteps {
			continue
		}
		step := &KeyStep{Primary: primary, Walks: r.walks[primary], Timeout: max(server.timeout, minStepTimeout), job: r.job, began: now}
		for _, w := range step.Walks {
			at := w.table.parts[w.GPID.Part]
			at.busy = true
			w.table.parts[w.GPID.Part] = at
		}
		s.servers[primary] = keyServer{user: r.job, busy: true}
		s.running++
		steps = append(steps, step)
	}
	return steps
}

// Finish takes the results of a step. Its server then rests for as long as the step took.
func (s *KeyScheduler) Finish(now int64, step *KeyStep) {
	s.running--
	server := keyServer{user: step.job, restUntil: now + (now - step.began)}
	if step.TimedOut {
		server.restUntil, server.timeout = now, min(2*step.Timeout, maxStepTimeout)
	}
	s.servers[step.Primary] = server
	for _, w := range step.Walks {
		at := keyProgress{from: w.From, pending: w.Pending, scanned: w.scanned}
		if w.Err != nil {
			at.trouble, at.retryAt = w.Err.Error(), now+repeatEvery
		}
		w.table.parts[w.GPID.Part] = at
		w.table.examined += w.Examined
		for _, k := range w.Settled {
			if k.Repaired {
				step.job.repaired.add(k)
			} else {
				w.table.remaining.add(k)
			}
		}
	}
}
