package transfer

import (
	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
	"pegasus/engine/redis/keystore"
)

// placer gives the records of a bulk load the keys under which the table's Redis clients find them.
type placer struct {
	layout    keystore.Layout
	hasLayout bool
	placed    tabular.Record
}

func (m *Import) newPlacer() *placer {
	if !m.hasLayout() {
		return &placer{}
	}
	return &placer{layout: keystore.LayoutNamed(m.Table.RedisLayout()), hasLayout: true}
}

// place returns the record to store, which is valid until the next call, or nil for a record that
// holds no data. A bulk load works record by record, so it cannot replace a key that has a head.
func (p *placer) place(in *files.Reader, file string, rec *tabular.Record) (*tabular.Record, error) {
	if !p.hasLayout && evidenceOf(in, rec, true) != provesRedis {
		return rec, nil
	}
	r := keyRowOf(rec, in.Row().Line)
	name, local := r.HashKey, r.SortKey
	switch {
	case r.role == keystore.RoleDue:
		return nil, nil
	case r.role == keystore.RoleHead && keystore.IsHead(r.Value), r.isStage(), keystore.IsPositional(local):
		return nil, tabular.Formf("%s:%d: the Redis key %.60q has several records, and a bulk load cannot replace it as a whole: use `import`", file, r.line, name)
	case r.role == keystore.RoleScript:
		p.placed = *rec
		p.placed.HashKey, p.placed.SortKey = p.layout.HashKey([]byte(keystore.ScriptsKey)), append([]byte{}, local...)
		return &p.placed, nil
	case r.role != keystore.RoleString && (r.role != keystore.RoleExact || keystore.ExactExpiry(r.Value, r.Expires.Unix()) == 0):
		local = keystore.FieldSortKey(keystore.FieldOf(local))
	}
	hash := p.layout.HashKey(name)
	p.placed = tabular.Record{HashKey: hash, SortKey: keystore.AppendSortKey(p.placed.SortKey[:0], hash, name, local), Value: r.Value, Expires: r.Expires}
	return &p.placed, nil
}
