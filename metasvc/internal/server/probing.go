package server

import (
	"strings"
	"sync"
	"time"

	"pegasus/metasvc/core"
	"pegasus/metasvc/core/inspect"
	"pegasus/metasvc/internal/probe"
	"pegasus/metasvc/state"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
)

// prober makes the leader read a record of every partition periodically, and counts the answers by
// table. This measures availability as clients see it, usually from another machine than the
// primary's.
type prober struct {
	s     *Server
	ended sync.WaitGroup

	mu      sync.Mutex
	tables  map[string]*probeCounts
	failing map[proto.GPID]proto.Ballot // see notAnswering
}

type probeCounts struct {
	answered, failed int64
	absent           time.Duration // of its table, in whole rounds
}

// keepCounts is how long the counters of a name outlast its table, so that they do not fall if
// another table takes the name.
const keepCounts = 5 * time.Minute

// maxProbes is roughly the number of partitions read in a round. Later rounds read the rest.
const maxProbes = 4096

func (p *prober) start(every time.Duration) {
	if every <= 0 {
		return
	}
	p.tables = map[string]*probeCounts{}
	p.ended.Go(func() {
		ticker := time.NewTicker(every)
		defer ticker.Stop()
		prober := probe.Prober{Dial: p.s.Options.Dialer()}
		suspects := probe.Suspects{}
		for tour := (inspect.PartitionIterator{}); ; {
			var retry <-chan time.Time
			if len(suspects) > 0 {
				retry = time.After(probe.RetryPeriod)
			}
			select {
			case <-p.s.Running.Done():
				return
			case <-retry:
				if !p.s.OnLoop(func() { p.dropOutdated(suspects) }) {
					return
				}
				targets := suspects.Targets()
				p.note(suspects, targets, prober.Round(p.s.Running, targets))
				continue
			case <-ticker.C:
			}
			var targets []probe.Target
			var names []string
			more := true
			for more && len(targets) < maxProbes {
				if !p.s.OnLoop(func() { more = p.addTargets(&tour, &targets, &names) }) {
					return
				}
			}
			if !more {
				tour = inspect.PartitionIterator{}
			}
			answered := prober.Round(p.s.Running, targets)
			if p.s.Running.Err() == nil {
				p.count(names, answered)
				p.note(suspects, targets, answered)
			}
			if !p.s.OnLoop(func() { p.forget(every) }) {
				return
			}
		}
	})
}

// addTargets adds the next piece of partitions to the targets, and reports whether more follow. It
// runs on the loop.
func (p *prober) addTargets(tour *inspect.PartitionIterator, targets *[]probe.Target, names *[]string) (more bool) {
	c := p.s.Core
	if c.Role() != core.Leading {
		return false
	}
	return c.Inspect().VisitPartitions(tour, func(a *state.App, from, to int) bool {
		for i := from; i < to; i++ {
			q := &a.Partitions[i]
			if q.Ballot <= 0 { // it does not exist yet
				continue
			}
			t := probe.Target{GPID: proto.GPID{App: a.Info.AppID, Part: int32(i)}, Count: a.Info.PartitionCount, Ballot: q.Ballot}
			if n := c.State().Node(q.Primary); n != nil {
				t.Address = n.Address.String()
			}
			*targets, *names = append(*targets, t), append(*names, a.Info.AppName)
		}
		return true
	})
}

// dropOutdated forgets the suspects whose configuration has changed. It runs on the loop.
func (p *prober) dropOutdated(suspects probe.Suspects) {
	c := p.s.Core
	for g, s := range suspects {
		a, q := c.State().App(g.App), c.State().Partition(g)
		if c.Role() != core.Leading || q == nil || !a.Available() || q.Ballot != s.Ballot || a.Info.PartitionCount != s.Count {
			delete(suspects, g)
		}
	}
}

func (p *prober) note(suspects probe.Suspects, targets []probe.Target, outcomes []probe.Outcome) {
	suspects.Note(targets, outcomes)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failing = suspects.Confirmed()
}

// NotAnswering returns the partitions that have failed several reads in a row, each with its ballot
// at that time. The map is never changed.
func (p *prober) NotAnswering() map[proto.GPID]proto.Ballot {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failing
}

func (p *prober) count(names []string, answered []probe.Outcome) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, name := range names {
		name = strings.ToValidUTF8(name, "?")
		t := p.tables[name]
		if t == nil {
			t = &probeCounts{}
			p.tables[name] = t
		}
		if answered[i] == probe.Answered {
			t.answered++
		} else {
			t.failed++
		}
	}
}

// forget ages the counters of tables that no longer exist by a round. It runs on the loop.
func (p *prober) forget(round time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	there := map[string]bool{}
	for _, a := range p.s.Core.State().Tables() {
		name := strings.ToValidUTF8(a.Info.AppName, "?")
		there[name] = there[name] || a.Info.Status == proto.AppAvailable
	}
	for name, t := range p.tables {
		if there[name] {
			t.absent = 0
		} else if t.absent += round; t.absent > keepCounts {
			delete(p.tables, name)
		}
	}
}

func (p *prober) Families(e *export.Families) {
	const help = "Reads of one record of each partition by the meta leader, by whether they were answered."
	p.mu.Lock()
	defer p.mu.Unlock()
	for name, t := range p.tables {
		if t.absent > 0 {
			continue
		}
		e.Counter("pegasus_meta_probes_total", help, float64(t.answered), "table", name, "result", "answered")
		e.Counter("pegasus_meta_probes_total", help, float64(t.failed), "table", name, "result", "failed")
	}
}
