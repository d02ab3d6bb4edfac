package clientlib

import (
	"fmt"
	"time"

	"pegasus/netcore/proto"
)

// longWait is how long an operation takes before the observer gets EventWaiting.
const longWait = 2 * time.Second

// reportLongestWait sends EventWaiting for the oldest call that is parked or in flight. It runs on
// the clerk's goroutine, after look has listed the nodes.
func (k *clerk) reportLongestWait(now time.Duration) {
	longest := Event{Kind: EventWaiting}
	var cause error
	consider := func(call *Call, since time.Duration, at *node, why error) {
		if now-since <= longest.Took {
			return
		}
		longest.Took, longest.Op, longest.Table, longest.Node, cause = now-since, call.Code, "", "", why
		if call.table != nil {
			longest.Table = call.table.name
		}
		if at != nil {
			longest.Node = at.address
		}
	}
	k.mu.Lock()
	for _, call := range k.parked {
		consider(call, call.begun, call.node, call.cause)
	}
	k.mu.Unlock()
	for _, n := range k.nodes {
		cn := n.conn.Load()
		if cn == nil {
			continue
		}
		cn.mu.Lock()
		for i := range cn.slots {
			// A server holds a request for changes on purpose.
			if s := &cn.slots[i]; s.call != nil && s.call.Code != proto.CodeChanges {
				consider(s.call, s.call.begun, n, nil)
			}
		}
		cn.mu.Unlock()
	}
	if longest.Took < longWait {
		return
	}
	subject := opName(longest.Op)
	if longest.Table != "" {
		subject += " on table " + longest.Table
	}
	if longest.Node != "" {
		subject += " at " + longest.Node
	}
	if cause == nil {
		cause = errNoAnswer
	}
	longest.Err = fmt.Errorf("%s: %w", subject, cause)
	k.client.observe(longest)
}

// reportSlowDial sends EventWaiting for an attempt to connect that has failed after a long time.
func (c *Client) reportSlowDial(address string, took time.Duration, err error) {
	if took >= longWait && c.ctx.Err() == nil {
		c.observe(Event{Kind: EventWaiting, Node: address, Took: took,
			Err: fmt.Errorf("cannot connect to %s: %s", address, reason(err))})
	}
}
