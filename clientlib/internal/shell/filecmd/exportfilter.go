package filecmd

import (
	"bytes"
	"context"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/sweep"
	"pegasus/clientlib/tabular"
	"pegasus/engine/redis/keystore"
)

// selection is the part of an export's filters that can divide a Redis key.
type selection struct {
	sortKey, value sweep.Filter
	from, to       []byte // sort keys
	raw            bool   // parts of Redis keys are allowed
}

// onServer reports whether servers apply a part of the selection.
func (s *selection) onServer() bool {
	return s.sortKey.Match != sweep.Any || len(s.from) > 0 || len(s.to) > 0
}

func (s *selection) keeps(r *tabular.Record) bool {
	inRange := bytes.Compare(r.SortKey, s.from) >= 0 && (len(s.to) == 0 || bytes.Compare(r.SortKey, s.to) < 0)
	return inRange && s.sortKey.Keeps(r.SortKey) && s.value.Keeps(r.Value)
}

// apply returns a function that takes the records of a partition in order, and passes the selected
// ones to take. It fails if they are a part of a Redis key, which an import could not distinguish
// from a whole key.
func (s *selection) apply(take func(*tabular.Record) error) func(*tabular.Record) error {
	if !s.onServer() && s.value.Match == sweep.Any {
		return take
	}
	// Keys with a hash tag lie between the records of the key that is named like the tag.
	var own, tagged selectedKey
	return func(r *tabular.Record) error {
		keeps := s.keeps(r)
		role, name, isTagged := keystore.RoleOf(r.HashKey, r.SortKey)
		k := &own
		if isTagged {
			k = &tagged
		}
		if !s.raw && keystore.RoleString <= role && role <= keystore.RoleElement && k.isDivided(r, role, name, keeps) {
			return tabular.Formf("the filters select only a part of the Redis key %.60q: filter by hash key, or say --raw to export single records", name)
		}
		if !keeps {
			return nil
		}
		return take(r)
	}
}

// selectedKey tracks the selection within one Redis key.
type selectedKey struct {
	hashKey, name          []byte
	hasHead, kept, dropped bool
}

// isDivided notes a record, and reports whether its key has a head and is selected in part.
func (k *selectedKey) isDivided(r *tabular.Record, role keystore.Role, name []byte, keeps bool) bool {
	if !bytes.Equal(name, k.name) || !bytes.Equal(r.HashKey, k.hashKey) {
		*k = selectedKey{hashKey: append(k.hashKey[:0], r.HashKey...), name: append(k.name[:0], name...)}
	}
	if role == keystore.RoleHead && keystore.IsHead(r.Value) {
		// Fields without their head are ordinary records, which an import adds to a hash.
		k.hasHead = keeps || keystore.OutlineOf(r.Value).Kind != keystore.KindHash
	}
	k.kept, k.dropped = k.kept || keeps, k.dropped || !keeps
	return k.hasHead && k.kept && k.dropped
}

// openScan opens a scanner of one part of an export, for a range of sort keys.
type openScan func(ctx context.Context, o *clientlib.ScannerOptions, from, to []byte) (clientlib.Scanner, error)

// scan reads the selected records of a part. Servers apply the selection only if the part has no
// Redis key with a head, because apply must see the records that are left out.
func (s *selection) scan(ctx context.Context, open openScan, r sweep.Request, inRange func(hashKey []byte) bool, take func(*tabular.Record) error) error {
	from, to := s.from, s.to
	r.Value = sweep.Filter{}
	if s.onServer() && !s.raw {
		if found, err := hasHeads(ctx, open, r); err != nil {
			return err
		} else if found {
			r.SortKey, from, to = sweep.Filter{}, nil, nil
		}
	}
	scanner, err := open(ctx, r.Options(), from, to)
	if err != nil {
		return err
	}
	take = s.apply(take)
	return sweep.Scan(ctx, scanner, &r, func(rows []*clientlib.Record) error {
		for _, row := range rows {
			if !inRange(row.HashKey) {
				continue
			}
			if err := take(&tabular.Record{HashKey: row.HashKey, SortKey: row.SortKey, Value: row.Value, Expires: row.Expires}); err != nil {
				return err
			}
		}
		return nil
	})
}

func hasHeads(ctx context.Context, open openScan, r sweep.Request) (found bool, err error) {
	r.SortKey = sweep.Filter{Match: sweep.Postfix, Pattern: []byte(keystore.HeadSuffix)}
	scanner, err := open(ctx, r.Options(), nil, nil)
	if err != nil {
		return false, err
	}
	err = sweep.Scan(ctx, scanner, &r, func(rows []*clientlib.Record) error {
		for _, row := range rows {
			if role, _, _ := keystore.RoleOf(row.HashKey, row.SortKey); role == keystore.RoleHead && keystore.IsHead(row.Value) {
				found = true
				return sweep.ErrStop
			}
		}
		return nil
	})
	return found, err
}
