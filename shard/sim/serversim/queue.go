package serversim

import (
	"fmt"
	"slices"
	"time"

	"pegasus/netcore/resp"
)

const (
	jobsKey, urgentKey, doneKey = "jobs", "{jobs}urgent", "done"
	remoteKey                   = "remote" // has another hash tag
	blockTime                   = 300 * time.Millisecond
)

// queue is a job queue with blocking consumers.
type queue struct {
	*world
	table int
	jobs  map[string]*job
	// pops are the commands that have succeeded.
	pops []pop
	// lostPops counts the BLPOPs with an unknown outcome, each of which may have taken a job.
	lostPops int
}

type job struct {
	key    string
	pushed outcome
	acked  moment
	taken  int
	// takenAfter is the tick before which it was in its list; 0: not known.
	takenAfter int
	moved      bool // a BLMOVE has answered with it
}

type pop struct {
	words       []string
	call, reply moment
	// emptyKeys are its keys before the one whose job it has taken, or all if it has answered nil.
	emptyKeys []string
}

func startQueue(w *world) {
	r := w.newRandom()
	q := &queue{world: w, table: r.IntN(sharedTables), jobs: map[string]*job{}}
	w.spawn(&w.clients, q.produce)
	for range 1 + r.IntN(3) {
		w.spawn(&w.clients, q.consume)
	}
	w.audits = append(w.audits, q.audit)
}

func (q *queue) produce(r random) {
	c, think := q.newClient("producer", r, writer), pick(r, q.think, 8*q.think)
	defer c.hangUp()
	for q.goesOn(r.between(0, think), draining) {
		name, j := q.unique(), &job{key: pick(r, jobsKey, jobsKey, urgentKey, remoteKey)}
		q.jobs[name] = j
		_, j.pushed = c.do(q.table, "rpush", j.key, name)
		j.acked = q.moment()
	}
}

func (q *queue) consume(r random) {
	c, seconds := q.newClient("consumer", r, writer), fmt.Sprint(blockTime.Seconds())
	c.timeout = pick(r, 0, 0, blockTime+200*time.Millisecond)
	defer c.hangUp()
	for q.goesOn(r.between(0, 3*q.think), draining) {
		p := pop{call: q.moment(), words: pick(r,
			[]string{"blpop", jobsKey, seconds}, []string{"blpop", urgentKey, jobsKey, seconds},
			[]string{"blpop", remoteKey, urgentKey, jobsKey, seconds}, []string{"blmove", jobsKey, doneKey, "left", "right", seconds})}
		moves := p.words[0] == "blmove"
		answer, result := c.do(q.table, p.words...)
		p.reply, p.emptyKeys = q.moment(), p.words[1:len(p.words)-1]
		switch {
		case result == unknown && !moves:
			q.lostPops++
		case result != succeeded:
		case answer.IsNull():
			q.pops = append(q.pops, p)
			q.Counts["empty pops"]++
		case moves:
			j := q.job(answer)
			j.moved, j.takenAfter = true, p.call.tick
		default:
			j := q.job(answer.At(1))
			j.taken, j.takenAfter = j.taken+1, p.call.tick
			p.emptyKeys = p.emptyKeys[:max(slices.Index(p.emptyKeys, j.key), 0)]
			q.pops = append(q.pops, p)
			q.Counts["popped jobs"]++
		}
	}
}

func (q *queue) job(name resp.Reply) *job {
	j := q.jobs[string(name.Text)]
	if j == nil {
		q.fail("once", "the job %q was never pushed", name.Text)
		return new(job)
	}
	return j
}

func (q *queue) audit() {
	c := q.newClient("auditor", q.newRandom(), writer)
	defer c.hangUp()
	for _, key := range []string{jobsKey, urgentKey, remoteKey, doneKey} {
		for _, name := range c.insist(q.table, "lrange", key, "0", "-1").Items {
			j := q.job(name)
			j.taken++
			if key == doneKey {
				j.moved = false
			} else {
				j.takenAfter = q.moment().tick
			}
		}
	}
	lost := 0
	for name, j := range q.jobs {
		switch {
		case j.taken > 1, j.taken > 0 && j.pushed == refused, j.moved:
			q.fail("once", "the job %s of %v is wrong: %+v", name, j.acked.at, *j)
		case j.taken == 0 && j.pushed == succeeded:
			lost++
		}
		for _, p := range q.pops {
			if slices.Contains(p.emptyKeys, j.key) && j.pushed == succeeded && j.acked.tick < p.call.tick && j.takenAfter > p.reply.tick {
				q.fail("serial", "%v from %v to %v passes over %s, which has the job %s", p.words, p.call.at, p.reply.at, j.key, name)
			}
		}
	}
	if lost > q.lostPops {
		q.fail("once", "%d jobs are lost, and only %d pops have an unknown outcome", lost, q.lostPops)
	}
}
