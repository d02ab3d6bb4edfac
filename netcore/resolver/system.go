package resolver

import (
	"context"
	"net"
	"net/netip"
	"runtime"
	"sync"
	"time"
)

// The time for each name server in a hedged lookup, which doubles with every attempt.
const (
	minPatience = 150 * time.Millisecond
	maxPatience = time.Second
)

// lookupSystem asks the system, which waits 5 s for a silent name server, once for each search
// domain. Meanwhile hedged lookups go through the same servers faster. Only their successes count,
// as the system may have other sources. Other systems than Linux do not rely on resolv.conf.
func lookupSystem(ctx context.Context, host string) ([]netip.Addr, error) {
	ctx, cancel := context.WithCancel(ctx)
	var hedged []netip.Addr
	var hedging sync.WaitGroup
	hedging.Go(func() {
		defer cancel()
		for patience := minPatience; hedged == nil; patience = min(2*patience, maxPatience) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(patience):
			}
			if runtime.GOOS == "linux" {
				hedged, _ = impatientResolver(patience).LookupNetIP(ctx, "ip", host) // nil after an error
			}
		}
	})
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	cancel()
	hedging.Wait()
	switch {
	case err == nil:
	case hedged != nil:
		found = hedged
	case notFound(err):
		lastGood.set(host, nil)
		return nil, err
	default:
		return nil, err
	}
	for i := range found {
		found[i] = found[i].Unmap()
	}
	lastGood.set(host, found)
	return found, nil
}

// impatientResolver gives each name server a limited time. Without StrictErrors, a timeout could
// lead to another host of the same name in the next search domain.
func impatientResolver(patience time.Duration) *net.Resolver {
	return &net.Resolver{PreferGo: true, StrictErrors: true, Dial: func(ctx context.Context, network, server string) (net.Conn, error) {
		dial := net.DefaultResolver.Dial
		if dial == nil {
			dial = (&net.Dialer{Timeout: patience}).DialContext
		}
		conn, err := dial(ctx, network, server)
		if err == nil {
			time.AfterFunc(patience, func() { _ = conn.Close() }) // package net overwrites a deadline
		}
		return conn, err
	}}
}

// lastGood lets a new client connect during an outage if an earlier one has found the addresses. It
// holds no channel or timer, so that clients inside and outside a synctest bubble can share it.
var lastGood addressCache

type addressCache struct {
	mu        sync.Mutex
	addresses map[string][]netip.Addr
}

func (c *addressCache) get(host string) []netip.Addr {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.addresses[host]
}

func (c *addressCache) set(host string, addresses []netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.addresses == nil || len(c.addresses) >= maxNames {
		c.addresses = map[string][]netip.Addr{}
	}
	c.addresses[host] = addresses
}
