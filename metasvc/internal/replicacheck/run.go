package replicacheck

import (
	"fmt"
	"maps"
	"slices"

	"pegasus/netcore/health/integrity"
	"pegasus/netcore/proto"
)

// run is the repair of one partition, its check, or both. A check rests while a repair is under
// way.
type run struct {
	c      *Controller
	gpid   proto.GPID
	ballot proto.Ballot

	verified map[proto.NodeID]bool   // under this ballot
	outvoted map[proto.NodeID]string // the minority of the last comparison, with the reason
	removing proto.NodeID            // was ordered to quarantine its replica under this ballot
	regrow   int                     // members before the last quarantine

	check    *check
	reserved []proto.NodeID // counted in Controller.busy
	task     *task
	repeatAt int64 // monotonic time before which no order is sent

	waiting string
	lost    string
}

// task is an order to some members that they have to answer.
type task struct {
	order   proto.IntegrityOrder
	nodes   []proto.NodeID
	results map[proto.NodeID]*proto.IntegrityResult
}

func (r *run) step(cl Cluster) {
	p, ok := cl.Partition(r.gpid)
	if !ok {
		r.end(cl)
		return
	}
	if p.Ballot != r.ballot {
		r.reconfigured(cl, &p)
	}
	if r.check != nil && r.check.job != nil && r.check.job.abandoned {
		r.dropCheck(cl)
	}
	action := integrity.Repair(r.group(&p))
	r.lost = ""
	if action.Step == integrity.Lost {
		r.lost = r.describeLoss(&p)
	}
	switch {
	case action.Step == integrity.None && r.check == nil:
		r.end(cl)
	case cl.Frozen():
		r.wait(cl, "the function level is freezed or lower")
	case r.check != nil && r.check.scanning && action.Step != integrity.HandOver:
		r.scan(cl, &p)
	case action.Step == integrity.None:
		r.compare(cl, &p)
	default:
		r.repair(cl, &p, action)
	}
}

// reconfigured drops the state that was valid under the previous ballot only.
func (r *run) reconfigured(cl Cluster, p *Partition) {
	r.cancelTask(cl)
	maps.DeleteFunc(r.outvoted, func(id proto.NodeID, _ string) bool {
		return id == r.removing || !slices.ContainsFunc(p.Members, func(m Member) bool { return m.ID == id })
	})
	r.ballot, r.verified, r.removing, r.repeatAt = p.Ballot, map[proto.NodeID]bool{}, proto.NodeID{}, 0
	if r.check != nil {
		r.check.restart()
	}
}

func (r *run) group(p *Partition) integrity.Group {
	g := integrity.Group{Wanted: p.Wanted, MinWritable: p.MinWritable}
	for _, m := range p.Members {
		g.Copies = append(g.Copies, integrity.Copy{Available: m.Available, Damaged: r.defect(m.ID) != "", Verified: r.verified[m.ID]})
	}
	return g
}

// defect returns why a member counts as damaged, or "".
func (r *run) defect(id proto.NodeID) string {
	if d := r.c.damageOf(id, r.gpid); d != nil {
		return "corruption: " + d.Reason
	}
	return r.outvoted[id]
}

func (r *run) repair(cl Cluster, p *Partition, action integrity.Action) {
	m := p.Members[action.Member]
	switch action.Step {
	case integrity.Lost:
		r.wait(cl, "")
		if r.check != nil {
			r.check.job.addFailure(p.Name + ": " + r.lost)
			r.finishCheck(cl)
		}
	case integrity.Wait:
		r.wait(cl, "a damaged replica is rebuilt when the other members are available")
	case integrity.HandOver:
		r.wait(cl, "moving the primary away from a damaged replica")
		if r.due(cl) {
			cl.HandOver(r.gpid, m.ID)
		}
	case integrity.Verify:
		r.ask(cl, p.Members[:1], proto.IntegrityOrder{Task: proto.IntegrityVerify})
	case integrity.Quarantine:
		r.wait(cl, "quarantining the replica on "+m.Name)
		if !m.TakesOrders || !r.due(cl) {
			return
		}
		if r.removing != m.ID && r.check != nil {
			r.check.job.addRepair(fmt.Sprintf("%s: rebuilt the replica on %s (%s)", p.Name, m.Name, r.defect(m.ID)))
		}
		r.removing, r.regrow = m.ID, len(p.Members)
		cl.Order(m.ID, &proto.IntegrityOrder{GPID: r.gpid, Ballot: r.ballot, Task: proto.IntegrityQuarantine, Reason: r.defect(m.ID)})
	}
}

// due reports whether an order may be sent or repeated now, and if so starts the next interval.
func (r *run) due(cl Cluster) bool {
	now, _ := cl.Now()
	if now < r.repeatAt {
		return false
	}
	r.repeatAt = now + repeatEvery
	return true
}

// ask has members carry out an order, and returns their results once all have succeeded. It is
// called with the same arguments until then.
func (r *run) ask(cl Cluster, members []Member, o proto.IntegrityOrder) (results []*proto.IntegrityResult, given *proto.IntegrityOrder) {
	if why := unready(members); why != "" {
		r.wait(cl, why)
		return nil, nil
	}
	var nodes []proto.NodeID
	for _, m := range members {
		nodes = append(nodes, m.ID)
	}
	if r.task != nil && (r.task.order.Task != o.Task || !slices.Equal(r.task.nodes, nodes)) {
		r.cancelTask(cl)
	}
	if r.task == nil {
		now, unix := cl.Now()
		if now < r.repeatAt {
			return nil, nil
		}
		o.GPID, o.Ballot, o.Round = r.gpid, r.ballot, r.c.nextRound(unix)
		r.task, r.waiting = &task{order: o, nodes: nodes, results: map[proto.NodeID]*proto.IntegrityResult{}}, ""
	}
	t := r.task
	for _, m := range members {
		switch result := t.results[m.ID]; {
		case result == nil:
		case result.Err != "":
			r.retry(cl, m.Name+": "+result.Err)
			return nil, nil
		default:
			results = append(results, result)
		}
	}
	if len(results) == len(members) {
		r.task, r.repeatAt = nil, 0
		return results, &t.order
	}
	if r.due(cl) {
		t.toPending(cl, &t.order)
	}
	return nil, nil
}

func (t *task) toPending(cl Cluster, o *proto.IntegrityOrder) {
	for _, id := range t.nodes {
		if t.results[id] == nil {
			cl.Order(id, o)
		}
	}
}

// take stores a result. The damage that the same report lists is already known.
func (r *run) take(from proto.NodeID, result *proto.IntegrityResult) {
	t := r.task
	if t == nil || t.order.Round != result.Round || !slices.Contains(t.nodes, from) {
		return
	}
	t.results[from] = result
	if t.order.Task == proto.IntegrityVerify && result.Err == "" {
		r.verified[from] = r.c.damageOf(from, r.gpid) == nil
	}
}

func (r *run) cancelTask(cl Cluster) {
	if t := r.task; t != nil {
		t.toPending(cl, &proto.IntegrityOrder{GPID: r.gpid, Task: proto.IntegrityCancel, Round: t.order.Round})
		r.task, r.repeatAt = nil, 0
	}
}

// retry gives up the task, and has the next one start after a pause.
func (r *run) retry(cl Cluster, why string) {
	r.cancelTask(cl)
	now, _ := cl.Now()
	r.waiting, r.repeatAt = why, now+repeatEvery
}

// wait stops reading on the members, so that other checks can use them.
func (r *run) wait(cl Cluster, why string) {
	r.cancelTask(cl)
	r.waiting = why
	for _, id := range r.reserved {
		if r.c.busy[id]--; r.c.busy[id] == 0 {
			delete(r.c.busy, id)
		}
	}
	r.reserved = nil
}

func (r *run) dropCheck(cl Cluster) {
	r.wait(cl, "")
	r.check = nil
}

func (r *run) end(cl Cluster) {
	r.dropCheck(cl)
	delete(r.c.runs, r.gpid)
}
