package keystore

import (
	"bytes"

	"pegasus/engine"
)

// KeyPrefix returns the start of a raw key that identifies its Redis key. It is nil for a malformed
// key and for the empty hash key, whose records are spread over all partitions.
func KeyPrefix(raw []byte) []byte {
	prefix, _ := cutKeyPrefix(raw)
	return prefix
}

func cutKeyPrefix(raw []byte) (prefix []byte, tagged bool) {
	hash, rest, _ := engine.SplitKey(raw)
	if len(hash) == 0 {
		return nil, false
	}
	if rest, tagged = bytes.CutPrefix(rest, []byte(markTagged)); tagged {
		var ok bool
		if _, rest, ok = engine.SplitKey(rest); !ok {
			return nil, false
		}
	}
	return raw[:len(raw)-len(rest)], tagged
}

// RangePrefix returns the KeyPrefix of all raw keys in [lower, upper), or nil if they may differ.
func RangePrefix(lower, upper []byte) []byte {
	prefix, tagged := cutKeyPrefix(lower)
	if prefix == nil {
		return nil
	}
	var room [128]byte
	end := engine.AppendNext(room[:0], prefix)
	if !tagged && string(lower[len(prefix):]) < markTagged { // the keys with this hash tag follow
		end = append(append(room[:0], prefix...), markTagged...)
	}
	if len(upper) == 0 || bytes.Compare(upper, end) > 0 {
		return nil
	}
	return prefix
}

// named is NameOfRecord. plain means that the key has no hash tag.
func named(hash, sort []byte) (name []byte, plain bool) {
	if tagged, ok := bytes.CutPrefix(sort, []byte(markTagged)); ok {
		if name, _, ok := engine.SplitKey(tagged); ok {
			return name, false
		}
	}
	return hash, true
}

// NameOfRecord returns the Redis key of a record, aliasing its arguments.
func NameOfRecord(hash, sort []byte) []byte {
	name, _ := named(hash, sort)
	return name
}

// KeyOf returns the Redis key that a record belongs to, or nil if its raw key is invalid.
func KeyOf(raw []byte) []byte {
	hash, sort, ok := engine.SplitKey(raw)
	if !ok {
		return nil
	}
	return NameOfRecord(hash, sort)
}

// AppendStringKey appends the raw key of the string with a name under a hash key.
func AppendStringKey(dst, hash, name []byte) []byte {
	dst = engine.AppendKey(dst, hash, nil)
	if !bytes.Equal(name, hash) {
		dst = engine.AppendKey(append(dst, markTagged...), name, nil)
	}
	return dst
}
