package transfer

import (
	"bytes"

	"pegasus/clientlib/tabular"
	"pegasus/engine/redis/keystore"
)

// placer gives single records the keys under which the table's Redis clients find them.
type placer struct {
	layout    keystore.Layout
	hasLayout bool
	// collections allows keys of several records in a bulk load, if they are in place.
	collections bool
	hasHeads    bool

	lastString []byte // the name of the key, if the last record was a string
	placed     tabular.Record
}

func (m *Import) newPlacer() *placer {
	if !m.hasLayout() {
		return &placer{}
	}
	return &placer{layout: keystore.LayoutNamed(m.Table.RedisLayout()), hasLayout: true}
}

// place returns the record for a bulk load, which is valid until the next call, or nil for a record
// that holds no data. A load works record by record, so it cannot replace a key that has a head.
func (p *placer) place(rec *tabular.Record, file string, line int64) (*tabular.Record, error) {
	if !p.hasLayout && evidenceOf(rec, true) != provesRedis {
		return rec, nil
	}
	switch r := keyRowOf(rec, line); {
	case p.collections && r.role == keystore.RoleDue:
		return rec, nil
	case p.collections && r.role != keystore.RoleOther && p.isInPlace(rec) && (r.tag != nil || r.needsItsKey() || p.hasHeads):
		p.hasHeads = p.hasHeads || r.role == keystore.RoleHead
		return rec, nil
	case r.needsItsKey():
		return nil, tabular.Formf("%s:%d: the Redis key %.60q has several records, so a bulk load needs an empty table with the layout of the source: use `import`", file, line, r.HashKey)
	default:
		return p.move(&r), nil
	}
}

// move returns the record of a string, field or script in the table's layout, which is valid until
// the next call, or nil for a record that holds no data.
func (p *placer) move(r *keyRow) *tabular.Record {
	name, local := r.HashKey, r.SortKey
	besideString := len(name) > 0 && bytes.Equal(name, p.lastString)
	p.lastString = p.lastString[:0]
	switch {
	case r.role == keystore.RoleDue:
		return nil
	case r.role == keystore.RoleScript:
		p.placed = r.Record
		p.placed.HashKey, p.placed.SortKey = p.layout.HashKey([]byte(keystore.ScriptsKey)), bytes.Clone(local)
		return &p.placed
	case r.role == keystore.RoleString:
		p.lastString = append(p.lastString, name...)
	case !r.isExact(besideString):
		local = keystore.FieldSortKey(keystore.FieldOf(local))
	case !r.Deleted && keystore.ExactExpiry(r.Value, r.Expires.Unix()) == 0: // of another expiry
		return nil
	}
	hash := p.layout.HashKey(name)
	p.placed = tabular.Record{
		HashKey: hash, SortKey: keystore.AppendSortKey(p.placed.SortKey[:0], hash, name, local), Value: r.Value, Expires: r.Expires, Deleted: r.Deleted,
	}
	return &p.placed
}
