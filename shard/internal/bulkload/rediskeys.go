package bulkload

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"pegasus/clientlib"
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

// A load works record by record, so it may add only strings and hash fields to a table with Redis
// keys. Anything else fails the load before it writes.

// RedisFacts describes the Redis keys of a replica.
type RedisFacts struct {
	Layout keystore.Layout
	// Heads is false if the replica certainly has no key with a head.
	Heads bool
}

var errHead = errors.New("it is the head of a Redis key, which a bulk load cannot replace as a whole; use `import`")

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
	str, liveString, liveFields bool
}

// keyChecker compares the records of a load with the table's layout and keys.
type keyChecker struct {
	layout keystore.Layout
	now    uint32 // epoch seconds
	keys   []loadedKey
}

func (c *keyChecker) hasLayout() bool { return c.layout != keystore.Layout{} }

// conflict returns the permanent error about a key.
func conflict(name []byte, cause string) error {
	return &damage{fmt.Sprintf("Redis key %q", short(name)), errors.New(cause)}
}

// add takes the records in order.
func (c *keyChecker) add(key []byte, v engine.Value) error {
	hash, sort, _ := engine.SplitKey(key)
	role, name, _ := keystore.RoleOf(hash, sort)
	live := !engine.Expired(v.Expire, c.now)
	switch {
	case role == keystore.RoleDue, role == keystore.RoleScript:
		return nil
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
		k.liveFields = k.liveFields || live
	case keystore.RoleString:
		k.str, k.liveString = true, live
	default:
		k.str = true // like a string, it has no place in a hash
	}
	if c.hasLayout() && k.liveString && k.liveFields {
		return conflict(name, "the files have both a string and hash fields for it; give all its rows a sort key")
	}
	return nil
}

// lookUp compares the first n keys with the table, and forgets them.
func (c *keyChecker) lookUp(ctx context.Context, t *clientlib.Table, n int) error {
	var wanted []clientlib.CompositeKey
	var of []*loadedKey
	for i := range c.keys[:n] {
		k := &c.keys[i]
		wanted, of = append(wanted, clientlib.CompositeKey{HashKey: k.hash, SortKey: keystore.HeadSortKey(k.hash, k.name)}), append(of, k)
		if c.hasLayout() && k.liveFields && !k.str {
			wanted, of = append(wanted, clientlib.CompositeKey{HashKey: k.hash, SortKey: keystore.AppendSortKey(nil, k.hash, k.name, nil)}), append(of, k)
		}
	}
	values, err := t.BatchGet(ctx, wanted)
	for i := 0; i < len(values) && err == nil; i++ {
		switch k := of[i]; {
		case values[i] == nil:
		case i > 0 && of[i-1] == k:
			err = conflict(k.name, "the table has it as a string, which would hide the loaded fields; delete it first")
		case keystore.IsHead(values[i]):
			err = checkHead(ctx, t, k, keystore.OutlineOf(values[i]))
		}
	}
	c.keys = append(c.keys[:0], c.keys[n:]...)
	return err
}

// checkHead accepts only fields for a hash whose head holds neither a count nor an expiry.
func checkHead(ctx context.Context, t *clientlib.Table, k *loadedKey, head keystore.Outline) error {
	if head.Kind == keystore.KindHash && !head.Extended && !k.str {
		if ttl, err := t.TTL(ctx, k.hash, keystore.HeadSortKey(k.hash, k.name)); err != nil || ttl < 0 {
			return err
		}
	}
	return conflict(k.name, fmt.Sprintf("the table has it with the type %s, and the loaded records would damage it; delete it first, or use `import`", head.Kind))
}

// checkRedisKeys fails if the validated files would damage Redis keys or be invisible to Redis
// clients. It costs nothing for a partition with neither a layout nor such keys.
func (m *member) checkRedisKeys(ctx context.Context) error {
	s := m.server
	facts, err := s.o.Replicas.Redis(ctx, m.order.GPID)
	if err != nil || facts == (RedisFacts{}) {
		return err
	}
	t, err := s.o.Home.OpenTable(ctx, s.o.Metas, m.order.AppName)
	if err != nil {
		return err
	}
	c := keyChecker{layout: facts.Layout, now: engine.EpochSeconds(s.o.Clock.Read().Micros)}
	from := merge(m.found.sources, s.o.Shared)
	defer from.Close()
	for {
		more, err := from.Next()
		if err != nil {
			return err
		}
		if !more {
			return c.lookUp(ctx, t, len(c.keys))
		}
		if proto.RawKeyHash(from.Key)%uint64(m.order.Partitions) != uint64(m.order.GPID.Part) {
			continue
		}
		v, err := engine.ParseValue(engine.DataV1, from.Value)
		if err == nil {
			err = c.add(from.Key, v)
		}
		if err == nil && len(c.keys) > checkedKeys { // the last key may have more records
			err = c.lookUp(ctx, t, checkedKeys)
		}
		if err != nil {
			return err
		}
	}
}
