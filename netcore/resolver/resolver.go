// Package resolver looks up and dials host names, so that no name server is a single point of
// failure.
//
// Lookups run in the background, outlive their callers, and are repeated periodically. The use of
// a name brings the next one forward, so that a new address is found at once. Only a caller with
// a new name waits for the answer; others wait briefly, and then get the last good addresses.
// Those may have a new owner, so a caller verifies whom it has reached.
package resolver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// freshWait is the time, from its start, that a lookup of a known name may delay callers.
	freshWait = 50 * time.Millisecond
	// lookupTimeout leaves the system time to give up on two name servers.
	lookupTimeout = 15 * time.Second
	// refreshPeriod grows with more than 30 names, to one background lookup per second.
	refreshPeriod = 30 * time.Second
	// minPeriod is the least time between two lookups of a name.
	minPeriod = time.Second
	// keepDeleted is how long addresses outlast "no such host", which a name server also answers
	// when it has lost its zone. Other failures keep them without a limit.
	keepDeleted = 15 * time.Minute

	maxNames   = 4096
	maxLookups = 64
)

// Process is the resolver of a server process. A Go client has its own, because Close must end its
// goroutines; all resolvers of the system's names share their last good addresses.
var Process = New(nil, nil)

// ErrSilent explains a timeout with a name that is Unanswered.
var ErrSilent = errors.New("no answer from a name server")

// Resolver is safe for concurrent use. IP addresses pass through it without creating any state.
type Resolver struct {
	lookup LookupFunc // nil: the system's
	dial   DialFunc
	life   context.Context
	end    context.CancelFunc
	slots  chan struct{} // one for each running lookup
	ended  sync.WaitGroup

	mu    sync.Mutex
	names map[string]*entry
}

// LookupFunc returns the addresses of a name, at least one unless it fails.
type LookupFunc func(ctx context.Context, host string) ([]netip.Addr, error)

type entry struct {
	addresses   []netip.Addr  // the last good ones, best first; replaced, never modified
	err         error         // of the last lookup
	running     chan struct{} // closed when the running lookup ends; nil if there is none
	began, used time.Time     // the start of the last lookup, and the last use
	deleted     time.Time     // the first "no such host" since the last good answer
	refresh     *time.Timer
}

// New returns a resolver. A nil function stands for that of the operating system.
func New(lookup LookupFunc, dial DialFunc) *Resolver {
	if dial == nil {
		dial = dialTCP
	}
	r := &Resolver{lookup: lookup, dial: dial, slots: make(chan struct{}, maxLookups), names: map[string]*entry{}}
	r.life, r.end = context.WithCancel(context.Background())
	return r
}

// Close ends the lookups and waits for them. Later ones fail.
func (r *Resolver) Close() {
	r.mu.Lock()
	r.end()
	for _, e := range r.names {
		e.refresh.Stop()
	}
	r.mu.Unlock()
	r.ended.Wait()
}

// Lookup returns the addresses of a host, best first. The caller must not modify them.
func (r *Resolver) Lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	e, now := r.use(host, true)
	var impatient <-chan time.Time
	if now.addresses != nil || now.err != nil {
		impatient = time.After(freshWait - time.Since(now.began))
	}
	if now.running != nil {
		select {
		case <-now.running:
		case <-impatient:
		case <-ctx.Done():
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case e.addresses != nil:
		return e.addresses, nil
	case e.err != nil:
		return nil, e.err
	}
	return nil, &net.DNSError{Err: ErrSilent.Error(), Name: host, IsTimeout: true, UnwrapErr: ctx.Err()}
}

// LookupHost is Lookup with the signature of net.LookupHost.
func (r *Resolver) LookupHost(ctx context.Context, host string) (list []string, err error) {
	addresses, err := r.Lookup(ctx, host)
	for _, a := range addresses {
		list = append(list, a.String())
	}
	return list, err
}

// Poll is Lookup without waiting. It returns nil while no address is known.
func (r *Resolver) Poll(host string) []netip.Addr {
	_, now := r.use(host, true)
	return now.addresses
}

// Unanswered reports whether the first lookup of a host is still running.
func (r *Resolver) Unanswered(host string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.names[host]
	return e != nil && e.addresses == nil && e.err == nil
}

// Track looks up the hosts that are new or failing, so that their addresses are known before an
// outage. It does not wait. The error names the hosts whose last lookup has failed.
func (r *Resolver) Track(hosts ...string) (err error) {
	failing := map[string]error{}
	for _, host := range hosts {
		if _, now := r.use(host, false); now.err != nil {
			failing[host] = now.err
		}
	}
	if names := slices.Sorted(maps.Keys(failing)); len(names) > 1 {
		return fmt.Errorf("%w; likewise %s", failing[names[0]], strings.Join(names[1:], ", "))
	} else if len(names) == 1 {
		return failing[names[0]]
	}
	return nil
}

// use returns the entry of a host and a copy of it. It starts a lookup, at most once in
// minPeriod, if fresh is set or if the entry is new or failing.
func (r *Resolver) use(host string, fresh bool) (*entry, entry) {
	if ip, err := netip.ParseAddr(host); err == nil {
		e := entry{addresses: []netip.Addr{ip.Unmap()}}
		return &e, e
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.names[host]
	if e == nil {
		e, fresh = r.add(host), true
	}
	e.used = time.Now()
	if (fresh || e.err != nil) && e.used.Sub(e.began) >= minPeriod {
		r.start(host, e)
	}
	return e, *e
}

// add creates an entry, in place of the least recently used one if the cache is full.
func (r *Resolver) add(host string) *entry {
	if len(r.names) >= maxNames {
		delete(r.names, slices.MinFunc(slices.Collect(maps.Keys(r.names)), func(a, b string) int {
			return r.names[a].used.Compare(r.names[b].used)
		}))
	}
	e := new(entry)
	if r.lookup == nil {
		e.addresses = lastGood.get(host)
	}
	e.refresh = time.AfterFunc(refreshPeriod, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.start(host, e)
	})
	r.names[host] = e
	return e
}

// start begins a lookup, unless one is running or the entry is obsolete. The caller holds mu.
func (r *Resolver) start(host string, e *entry) {
	if e.running != nil || r.names[host] != e || r.life.Err() != nil {
		return
	}
	e.running, e.began = make(chan struct{}), time.Now()
	r.ended.Go(func() {
		found, err := r.query(host)
		r.mu.Lock()
		defer r.mu.Unlock()
		e.record(found, err)
		close(e.running)
		e.running = nil
		if r.life.Err() == nil {
			e.refresh.Reset(max(refreshPeriod, time.Duration(len(r.names))*time.Second))
		}
	})
}

func (e *entry) record(found []netip.Addr, err error) {
	e.err = err
	if err == nil {
		e.addresses, e.deleted = ordered(found, e.addresses), time.Time{}
	} else if notFound(err) {
		e.deleted = cmp.Or(e.deleted, time.Now())
		if time.Since(e.deleted) >= keepDeleted {
			e.addresses = nil
		}
	}
}

func notFound(err error) bool {
	var dns *net.DNSError
	return errors.As(err, &dns) && dns.IsNotFound
}

func (r *Resolver) query(host string) ([]netip.Addr, error) {
	r.slots <- struct{}{}
	defer func() { <-r.slots }()
	ctx, cancel := context.WithTimeout(r.life, lookupTimeout)
	defer cancel()
	if r.lookup != nil {
		return r.lookup(ctx, host)
	}
	return lookupSystem(ctx, host)
}

// ordered keeps the previous order of addresses, so that a name server that rotates its answers
// does not change a server's own address. New addresses come last.
func ordered(found, previous []netip.Addr) []netip.Addr {
	kept := slices.DeleteFunc(slices.Clone(previous), func(a netip.Addr) bool { return !slices.Contains(found, a) })
	for _, a := range found {
		if !slices.Contains(kept, a) {
			kept = append(kept, a)
		}
	}
	return kept
}
