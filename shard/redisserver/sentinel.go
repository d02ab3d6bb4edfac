package redisserver

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"sync/atomic"

	"pegasus/engine/redis"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/observability/readiness"
	"pegasus/shard/internal/redis/pubsub"
	"pegasus/shard/internal/redis/sentinel"
)

// The port also answers as a Sentinel; see package sentinel. Its events bypass the hubs, so they
// reach only this server's clients, and no message of a table can pass for one.

// Sentinel is the state of a server's Sentinel.
type Sentinel struct {
	// Names are the names of the master. Without any, no channel is reserved.
	Names []string
	// Port is that of the Sentinel listener, or 0.
	Port int
	// View is the latest choice of the master.
	View atomic.Pointer[sentinel.View]
	// Asked says that a client has sent SENTINEL.
	Asked atomic.Bool
}

// reservesChannel reports whether a channel is closed to the messages of tables.
func (s *Sentinel) reservesChannel(channel []byte) bool {
	return len(s.Names) > 0 && string(channel) == sentinel.SwitchChannel
}

// coversSubscription reports whether a subscription is only for Sentinel events, which need no
// permission.
func (s *Sentinel) coversSubscription(kind pubsub.Kind, names []string) bool {
	other := func(name string) bool { return !sentinel.IsChannel(name) }
	return len(s.Names) > 0 && kind == pubsub.Channel && !slices.ContainsFunc(names, other)
}

// sentinelView returns the latest choice, unless that is this server and it is not ready. The loop
// that chooses may be waiting for a stalled disk.
func (c *Conn) sentinelView() *sentinel.View {
	v := *cmp.Or(c.server.Sentinel.View.Load(), new(sentinel.View))
	if master, ok := v.Master(); ok && master.Node == v.Self && c.server.readinessState() != readiness.Ready {
		v.Servers = v.Servers[1:]
	}
	v.Dedicated = c.onSentinelPort
	return &v
}

func sentinelCommand(c *Conn, words [][]byte, w *resp.Writer) {
	c.server.Sentinel.Asked.Store(true)
	c.lastSentinelView = c.sentinelView()
	c.lastSentinelView.Answer(c.server.Sentinel.Names, toStrings(words[1:]), w)
}

var errIsolatedSentinel = errors.New(readiness.Isolated.String())

// refusesHandshake reports whether HELLO ends the connection. Lettuce asks only the first Sentinel
// that completes its handshake, so an isolated server would hide all others.
func (s *Server) refusesHandshake() bool {
	return len(s.Sentinel.Names) > 0 && s.Readiness != nil && s.Readiness() == readiness.Isolated
}

// AnnounceMaster sends +switch-master, if the connection has subscribed to it.
func (c *Conn) AnnounceMaster(from, to sentinel.Server) {
	s := c.subscriber
	if s == nil || c.closed {
		return
	}
	// Lettuce subscribes to "*" on a connection that sends no SENTINEL. Other subscribers to that
	// pattern expect only their application's messages.
	matchesWildcard := c.lastSentinelView != nil || strings.HasPrefix(c.lib.name, "Lettuce")
	channel := []byte(sentinel.SwitchChannel)
	patterns := slices.DeleteFunc(s.Names(pubsub.Pattern), func(pattern string) bool {
		return !(matchesWildcard && pattern == "*" || c.onSentinelPort && redis.Match([]byte(pattern), channel))
	})
	for _, name := range c.server.Sentinel.Names {
		message := []byte(sentinel.SwitchMessage(name, from, to))
		if s.Has(pubsub.Channel, sentinel.SwitchChannel) {
			s.push(pubsub.Channel, sentinel.SwitchChannel, channel, message)
		}
		for _, pattern := range patterns {
			s.push(pubsub.Pattern, pattern, channel, message)
		}
	}
}

// announceMissedSwitch follows a subscription. Jedis asks for the master, subscribes, and never
// asks again, so it would miss a switch between the two commands.
func (c *Conn) announceMissedSwitch() {
	reported, ok := c.lastSentinelView.Master()
	if !ok {
		return
	}
	v := c.sentinelView()
	if master, ok := v.Master(); ok && master != reported {
		c.lastSentinelView = v
		c.AnnounceMaster(reported, master)
	}
}
