package redisserver

import (
	"time"

	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/redis/order"
)

// This file describes commands and transactions to package order, which has the rules.

func (cmd *command) orderClass() order.Class {
	switch {
	case cmd.inTransaction:
		return order.Ordinary
	case cmd.Has(redis.Barrier), cmd.mayBlock, cmd.usesGeoIndex:
		return order.Barrier
	case cmd.Route == redis.ToKeys, cmd.Name == "multi", cmd.Name == "exec":
		return order.Ordinary
	case cmd.Name == "watch":
		return order.Watch
	}
	return order.Local
}

func (cmd *command) orderKind() order.Kind {
	switch {
	case !cmd.isWrite:
		return order.Read
	case cmd.Has(redis.Announces):
		return order.Push
	case cmd.Has(redis.Signals), cmd.expiresKey:
		return order.Signal
	case cmd.Has(redis.Releases):
		return order.Deletion
	}
	return order.Write
}

// notePastExpiry returns the check of EXPIRE or a variant, which may release a lock by deleting its
// key. epochTime converts a time to the unit of the argument, or is nil if that is relative.
func notePastExpiry(epochTime func(time.Time) int64) func(*Conn, *command) verdict {
	return func(c *Conn, cmd *command) verdict {
		at, _ := resp.ParseInt(cmd.words[2])
		cmd.expiresKey = at <= 0 || epochTime != nil && at <= epochTime(c.host.Time())
		return proceed
	}
}

// addFurtherKeys adds the keys outside the first hash key of a command that has been placed.
func (cmd *command) addFurtherKeys(r *order.Request, layout keystore.Layout) {
	r.AnyKey = r.AnyKey || cmd.MayUseAnyKey(cmd.words) || cmd.Route == redis.ToTable
	if cmd.placement.Spread {
		r.CrossTag = true
		cmd.EachUsedKey(cmd.words, func(key []byte) { r.AddKey(proto.KeyHash(layout.HashKey(key))) })
	}
}

// admitCommand reports whether a command on keys may be started or queued.
func (c *Conn) admitCommand(cmd *command) bool {
	hash, r := proto.KeyHash(cmd.placement.Hash), &c.request
	r.Reset(cmd.orderKind(), hash)
	if cmd.placement.Keys > 0 || cmd.Keys.Optional { // a script need not declare its keys
		r.AddKey(hash)
	}
	if cmd.placement.Spread || cmd.MovableKeys() {
		cmd.addFurtherKeys(r, c.db.layout)
	}
	return cmd.takeVerdict(c.order.Admit(r)) && (!cmd.isQueued || c.mayQueueCommand(cmd))
}

// admitTransaction is admitCommand for EXEC. It completes the keys of the transaction.
func (c *Conn) admitTransaction(cmd *command, t *transaction) bool {
	layout := c.db.layout
	t.adaptToLayout(layout)
	for _, w := range c.watchedKeys {
		t.addHashKey(layout.HashKey(w.name))
	}
	if t.hashKey == nil {
		t.addHashKey(layout.HashKey(nil))
	}
	c.request = t.request
	if t.hasPush {
		c.request.Kind = order.PushWithData
	} else if t.hasWrite {
		c.request.Kind = order.Signal
	}
	return cmd.takeVerdict(c.order.Admit(&c.request)) && (!cmd.isQueued || c.mayQueueTransaction(t))
}

// takeVerdict notes the verdict on Conn.request, and returns false if the command is to wait.
func (cmd *command) takeVerdict(v order.Verdict) bool {
	cmd.isOrdered, cmd.isQueued = true, v == order.Queue
	return v != order.Wait
}
