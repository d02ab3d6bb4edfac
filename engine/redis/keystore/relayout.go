package keystore

import (
	"bytes"
	"errors"

	"pegasus/engine"
)

// The reasons for which a record cannot move to another layout.
var (
	ErrNotRedisRecord = errors.New("it belongs to no Redis key")
	ErrEmptyKeyType   = errors.New("with the layout none, the empty key can only be a string")
)

// locate returns the Redis key of a record, and its sort key without the prefix that names the key.
// ok is false unless Redis commands look for the record at this place.
func (l Layout) locate(hash, sort []byte) (name, home []byte, ok bool) {
	name, home = hash, sort
	if tagged, cut := bytes.CutPrefix(sort, []byte(markTagged)); cut {
		if name, home, ok = engine.SplitKey(tagged); !ok || bytes.Equal(name, hash) {
			return nil, nil, false
		}
	}
	marked := len(home) > 0 && home[0] == 0
	if marked && (len(home) < 2 || (home[1] < 'a' || home[1] > 'z') && home[1] != markName[1]) {
		return nil, nil, false
	}
	return name, home, bytes.Equal(l.HashKey(name), hash) && fitsHashKey(hash, home)
}

// fitsHashKey is false for the records that the empty hash key would spread over partitions.
func fitsHashKey(hash, home []byte) bool { return len(hash) > 0 || len(home) == 0 }

// Move returns the raw key that a record of this layout has in another one. Values do not depend on
// the layout, and no two records get the same raw key.
func (l Layout) Move(hash, sort []byte, to Layout) (raw []byte, err error) {
	switch {
	case isDue(hash) && len(sort) >= len(markDue) && sort[0] == 0:
		mark, name := string(sort[:len(markDue)]), sort[len(markDue):]
		at := dueTime(engine.AppendKey(nil, hash, nil))
		if bytes.Equal(l.dueEntry(mark, name, at), engine.AppendKey(nil, hash, sort)) {
			return to.dueEntry(mark, name, at), nil
		}
	case bytes.HasPrefix(sort, []byte(markScript)) && bytes.Equal(hash, l.HashKey([]byte(ScriptsKey))):
		return engine.AppendKey(nil, to.HashKey([]byte(ScriptsKey)), sort), nil
	}
	name, home, ok := l.locate(hash, sort)
	if !ok {
		return nil, ErrNotRedisRecord
	}
	if hash = to.HashKey(name); !fitsHashKey(hash, home) {
		return nil, ErrEmptyKeyType
	}
	return append(AppendStringKey(nil, hash, name), home...), nil
}

func (l Layout) dueEntry(mark string, name []byte, at int64) []byte {
	k := Key{name: name, hash: l.HashKey(name)}
	return k.dueEntry(mark, at)
}
