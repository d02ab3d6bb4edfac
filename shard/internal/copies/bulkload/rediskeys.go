package bulkload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

// A load works record by record, so it may add only strings and hash fields to a partition with
// records. Anything else fails the load before it writes. The check reads the local store, because
// a table may deny or throttle reads during a load.

// Replica is a replica as the check of Redis keys sees it.
type Replica struct {
	Store engine.Store
	Env   rrdb.Env
	// RawLoads switches the check off.
	RawLoads bool
}

// isEmpty reports whether the replica has no live record.
func (r *Replica) isEmpty() (bool, error) {
	it, err := r.Store.NewIterator(engine.IterOptions{Tier: engine.TierAll, NoFillCache: true})
	if err != nil {
		return false, err
	}
	defer it.Close()
	var rows engine.Rows
	for more := true; more; {
		if more, _, err = it.Next(&rows, engine.SliceLimit{MaxRows: checkedKeys, KeysOnly: true}); err != nil {
			return false, err
		}
		for c := rows.Cursor(); c.Next(); {
			v, err := engine.ParseValue(r.Store.DataVersion(), c.Value)
			if err != nil || !engine.Expired(v.Expire, r.Env.NowEpoch) && r.Env.Owns(c.Key) && !engine.IsPassKey(c.Key) {
				return false, err
			}
		}
	}
	return true, nil
}

// isHead reports whether a record is the head of a Redis key.
func isHead(key, user []byte) bool {
	if !bytes.HasSuffix(key, []byte(keystore.HeadSuffix)) {
		return false
	}
	hash, sort, _ := engine.SplitKey(key)
	role, _, _ := keystore.RoleOf(hash, sort)
	return role == keystore.RoleHead && keystore.IsHead(user)
}

// checkedKeys is the number of keys that are looked up together.
const checkedKeys = 512

// loadedKey is a Redis key that the files have records of.
type loadedKey struct {
	hash, name []byte
	// The kinds of its records. A record that has expired deletes, and is not live.
	str, liveString, fields, liveFields, head bool
}

// keyChecker compares the records of a load with the table's layout and keys.
type keyChecker struct {
	layout keystore.Layout
	now    uint32 // epoch seconds
	empty  bool   // the partition has no records
	keys   []loadedKey
}

func (c *keyChecker) hasLayout() bool { return c.layout != keystore.Layout{} }

// conflict returns the permanent error about a key.
func conflict(name []byte, cause string) error {
	return &damage{fmt.Sprintf("Redis key %q", short(name)), errors.New(cause + ". The table setting redis.raw_loads allows any record")}
}

// add takes the records in order.
func (c *keyChecker) add(key []byte, v engine.Value) error {
	hash, sort, _ := engine.SplitKey(key)
	role, name, _ := keystore.RoleOf(hash, sort)
	live := !engine.Expired(v.Expire, c.now)
	switch {
	case role == keystore.RoleDue, role == keystore.RoleScript:
		return nil
	case !c.empty && isHead(key, v.User):
		return conflict(name, "a bulk load cannot replace a collection as a whole, and the table is not empty; use `import`")
	case live && c.hasLayout() && (role == keystore.RoleOther || !bytes.Equal(hash, c.layout.HashKey(name))):
		return conflict(name, "its record is not where the table's redis.layout requires it, so Redis clients would not see it; make the files with `bulk_files`, or use `import`")
	case role == keystore.RoleOther, len(hash) == 0:
		return nil
	}
	if n := len(c.keys); n == 0 || !bytes.Equal(name, c.keys[n-1].name) || !bytes.Equal(hash, c.keys[n-1].hash) {
		c.keys = append(c.keys, loadedKey{hash: bytes.Clone(hash), name: bytes.Clone(name)})
	}
	k := &c.keys[len(c.keys)-1]
	switch role {
	case keystore.RoleElement:
		k.fields, k.liveFields = true, k.liveFields || live
	case keystore.RoleString:
		k.str, k.liveString = true, live
	default:
		k.str = true // like a string, it has no place in a hash
		k.head = k.head || isHead(key, v.User)
	}
	if c.hasLayout() && k.liveString && k.liveFields && !k.head {
		return conflict(name, "the files have both a string and hash fields for it; give all its rows a sort key")
	}
	return nil
}

// compare fails if the loaded records of a key would damage the stored key.
func (c *keyChecker) compare(tx *keystore.Tx, k *loadedKey) error {
	tx.Begin(k.hash)
	stored := tx.Occupant(k.name)
	switch plain := !c.hasLayout(); { // then records without a head may be native
	case tx.Err != nil:
		return tx.Err
	case stored.Kind == keystore.KindNone && stored.Fixed && k.fields:
		return conflict(k.name, "the table still has the remains of a collection of that name, which would hide the loaded fields; try later, or use `import`")
	case stored.Kind == keystore.KindNone, plain && !stored.HasHead:
		return nil
	case stored.Chunked:
	case stored.Kind == keystore.KindString && k.liveFields && (!k.str || k.liveString || stored.Fixed):
		return conflict(k.name, "the table has it as a string, which would hide the loaded fields; delete it first")
	case stored.Kind == keystore.KindString, stored.Kind == keystore.KindHash && !stored.Fixed && !k.liveString && !(k.str && stored.HasHead):
		return nil
	}
	return conflict(k.name, fmt.Sprintf("the table has it with the type %s, and the loaded records would damage it; delete it first, or use `import`", stored.Kind))
}

// lookUp compares the first n keys with the replica, and forgets them.
func (m *member) lookUp(ctx context.Context, c *keyChecker, n int) error {
	keys := c.keys[:n]
	c.keys = slices.Clone(c.keys[n:])
	if c.empty {
		return nil
	}
	return m.server.o.Replicas.Read(ctx, m.order.GPID, func(r *Replica) error {
		tx := keystore.Tx{Stored: keystore.Stored{Store: r.Store, Tier: engine.TierAll}, Env: &r.Env}
		for i := range keys {
			if err := c.compare(&tx, &keys[i]); err != nil {
				return err
			}
		}
		return nil
	})
}

// newKeyChecker returns nil if the load needs no check.
func (m *member) newKeyChecker(ctx context.Context) (*keyChecker, error) {
	heads := slices.ContainsFunc(m.found.sources, func(s source) bool { return s.heads })
	var c *keyChecker
	err := m.server.o.Replicas.Read(ctx, m.order.GPID, func(r *Replica) (err error) {
		layout := keystore.Layout{BySlot: r.Env.RedisSlots, Single: r.Env.RedisSingle, Spread: r.Env.RedisSpread}
		if !r.RawLoads && (heads || r.Env.RedisHeads || layout != keystore.Layout{}) {
			c = &keyChecker{layout: layout, now: r.Env.NowEpoch}
			c.empty, err = r.isEmpty()
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return c, nil
}

// checkRedisKeys fails if the validated files would damage Redis keys or be invisible to Redis
// clients. It costs nothing for a partition with neither a layout nor such keys.
func (m *member) checkRedisKeys(ctx context.Context) error {
	c, err := m.newKeyChecker(ctx)
	if c == nil {
		return err
	}
	from := merge(m.found.sources, m.server.o.Shared)
	defer from.Close()
	for {
		more, err := from.Next()
		if err != nil {
			return err
		}
		if !more {
			return m.lookUp(ctx, c, len(c.keys))
		}
		if proto.RawKeyHash(from.Key)%uint64(m.order.Partitions) != uint64(m.order.GPID.Part) {
			continue
		}
		v, err := engine.ParseValue(engine.DataV1, from.Value)
		if err == nil {
			err = c.add(from.Key, v)
		}
		if err == nil && len(c.keys) > checkedKeys { // the last key may have more records
			err = m.lookUp(ctx, c, checkedKeys)
		}
		if err != nil {
			return err
		}
	}
}
