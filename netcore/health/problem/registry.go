package problem

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
)

// MaxPerKind bounds the problems of one kind that a server reports. One more entry counts the rest.
const MaxPerKind = 16

// Registry holds the current problems of one server, in memory. The zero value is ready for use,
// and a nil Registry ignores all calls. Its methods may be called from any goroutine, but they lock
// and allocate, so they do not belong on the path of a request.
type Registry struct {
	// Clock gives the start times of the problems. It must be set before the first use.
	Clock *clustertime.Clock

	mu      sync.Mutex
	raised  map[Key]entry
	sources []func() []proto.Problem
	polled  map[Key]time.Time // when each problem of the sources was first returned
}

type entry struct {
	problem     proto.Problem
	first, last time.Time
}

// Raise lists a problem until Clear. Raising it again updates the detail and keeps the start time.
func (r *Registry) Raise(p proto.Problem) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.raised == nil {
		r.raised = map[Key]entry{}
	}
	now := time.Now()
	e, ok := r.raised[KeyOf(&p)]
	if !ok {
		e.first = now
	}
	e.problem, e.last = p, now
	r.raised[KeyOf(&p)] = e
}

// Clear removes a problem, if it was raised. The subject of a partition is its GPID as a string.
func (r *Registry) Clear(k *Kind, subject string) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.raised, Key{Name: k.Name, Subject: clip(subject)})
}

// Watch adds a source that returns its current problems. It is polled every few seconds, from event
// loops and other goroutines, so it must be safe for concurrent use and must not block.
func (r *Registry) Watch(source func() []proto.Problem) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sources = append(r.sources, source)
}

// List returns the problems whose grace period has passed, by name and subject. The arguments
// are treated like the result of one more source.
func (r *Registry) List(current ...proto.Problem) []proto.Problem {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	sources := r.sources
	r.mu.Unlock()
	polled := slices.Clone(current)
	for _, source := range sources {
		polled = append(polled, source()...)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	var list []proto.Problem
	add := func(p proto.Problem, first time.Time) {
		if k := Named(p.Name); k == nil || now.Sub(first) >= k.Grace {
			p.Since = cmp.Or(p.Since, r.Clock.Now().Add(first.Sub(now)).Unix())
			list = append(list, p)
		}
	}
	for key, e := range r.raised {
		if k := Named(key.Name); k != nil && k.Expiry > 0 && now.Sub(e.last) >= k.Expiry {
			delete(r.raised, key)
			continue
		}
		add(e.problem, e.first)
	}
	seen := make(map[Key]time.Time, len(polled))
	for _, p := range polled {
		first := cmp.Or(r.polled[KeyOf(&p)], now)
		seen[KeyOf(&p)] = first
		add(p, first)
	}
	r.polled = seen
	slices.SortFunc(list, func(a, b proto.Problem) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Subject, b.Subject))
	})
	return Truncate(list, MaxPerKind)
}
