package wholekey

import (
	"bytes"
	"slices"
	"strconv"

	"pegasus/clientlib"
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
)

// Without its head, the members of a set look like the fields of a hash, and the expiry of a key is
// unknown. So a key whose head may lie in an unreadable range is left out.

// The reasons for Assembler.Torn.
const (
	tornHead   = "its head may be unreadable, so its type and expiry are unknown; --raw copies its other records"
	tornString = "a part of the string may be unreadable"
)

// gap is an unreadable range between two raw keys. A nil bound is the end of the partition.
type gap struct{ after, before []byte }

// Skip reports an unreadable range, before the record that follows it is added.
func (a *Assembler) Skip(g clientlib.Gap) {
	raw := func(r *clientlib.Record) []byte {
		if r == nil {
			return nil
		}
		return engine.AppendKey(nil, r.HashKey, r.SortKey)
	}
	a.gaps = append(a.gaps, gap{raw(g.After), raw(g.Before)})
}

// mayLack reports whether a raw key from first to last may be unreadable. The gaps ascend, and
// those that a restarted scan meets again are added again.
func (a *Assembler) mayLack(first, last []byte) bool {
	for _, g := range slices.Backward(a.gaps) {
		if g.before != nil && bytes.Compare(first, g.before) >= 0 {
			return false
		}
		if bytes.Compare(g.after, last) < 0 {
			return true
		}
	}
	return false
}

// mayLackHead reports whether a group has neither a string nor a head, and may have lost its head.
func (a *Assembler) mayLackHead(g *group, name []byte) bool {
	if len(a.gaps) == 0 || g.hasHead || g.hasString || len(a.last.HashKey) == 0 {
		return false
	}
	head := append(keystore.AppendStringKey(nil, a.last.HashKey, name), keystore.HeadSuffix...)
	return a.mayLack(head, head)
}

// mayLackElements reports whether a record of the key with a name may be unreadable.
func (a *Assembler) mayLackElements(name []byte) bool {
	if len(a.gaps) == 0 {
		return false
	}
	prefix := keystore.AppendStringKey(nil, a.last.HashKey, name)
	return a.mayLack(prefix, engine.AppendNext(nil, prefix))
}

// mayBeMember reports whether a record could be part of another type than a hash. If the first
// element under a hash key could not, its records are those of native clients or of a hash, and
// both are the same to Redis clients.
func mayBeMember(r *clientlib.Record, role keystore.Role) bool {
	_, err := strconv.ParseFloat(string(r.Value), 64)
	return role != keystore.RoleElement || len(r.Value) == 0 || err == nil
}
