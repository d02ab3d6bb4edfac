package keystore

import "slices"

// The change feed has records, so it fits only a key with the very records of its source. Tx.Write
// reproduces those of a plain key, but not the generation, indexes and stream nodes of an extended
// key. It marks the head of such a key as rewritten, so that the feed can be refused.

// HeadOf returns the sort key of the head of the collection that a record may belong to, or nil.
func HeadOf(hash, sort []byte) []byte {
	role, name, tagged := RoleOf(hash, sort)
	switch {
	case len(hash) == 0, role <= RoleString, role > RoleElement:
		return nil
	case tagged:
		return slices.Concat(sort[:len(markTagged)+2+len(name)], []byte(markHead))
	}
	return []byte(markHead)
}

// IsRewritten reports whether the value of a head has the mark.
func IsRewritten(value []byte) bool { return parseHead(value).rewritten }

// WithoutRewritten returns the value of a head for an exact copy of its key, which the change feed
// of the key's table does fit.
func WithoutRewritten(value []byte) []byte {
	h := parseHead(value)
	if !h.rewritten {
		return value
	}
	h.rewritten = false
	return h.encode()
}
