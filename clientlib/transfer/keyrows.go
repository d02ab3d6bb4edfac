package transfer

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"regexp"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
	"pegasus/engine/redis/keystore"
)

// evidence says how strongly a record suggests that its file holds Redis keys. Native applications
// may use any sort key.
type evidence int

const (
	noEvidence evidence = iota
	// mayPrecedeHead is a record that belongs to a Redis key if a head follows.
	mayPrecedeHead
	provesRedis
)

// evidenceOf judges a record of a file. valid is false if only its keys could be read.
func evidenceOf(r *tabular.Record, valid bool) evidence {
	if len(r.SortKey) == 0 || r.SortKey[0] != 0 {
		return noEvidence
	}
	role, _, tagged := keystore.RoleOf(r.HashKey, r.SortKey)
	switch {
	case tagged, role == keystore.RoleDue, role == keystore.RoleScript, role == keystore.RoleStage && keystore.IsStage(r.Value),
		role == keystore.RoleHead && (!valid || keystore.IsHead(r.Value)),
		role == keystore.RoleExact && keystore.ExactExpiry(r.Value, r.Expires.Unix()) != 0:
		return provesRedis
	case keystore.InGeneration(r.SortKey):
		return mayPrecedeHead
	}
	return noEvidence
}

// evidenceOfRow is evidenceOf for the result of Reader.Next. rec is nil for an invalid row.
func evidenceOfRow(in *files.Reader, rec *tabular.Record, invalid *tabular.RowError) evidence {
	if rec != nil {
		return evidenceOf(rec, true)
	}
	if keys, _ := in.KeysOf(invalid); keys != nil {
		return evidenceOf(keys, false)
	}
	if _, text := invalid.Rejected(nil); garbledHead.Match(text) {
		return provesRedis
	}
	return noEvidence
}

// garbledHead matches the text of a head in an export, in a row whose keys cannot be read. Without
// that row the rest of its key looks like native records.
var garbledHead = regexp.MustCompile(`\\u0000h|\bAGg=|[,\t](hash|z?set \d+|list -?\d+ -?\d+)[,\t].*sort_key=`)

// rowKind is the kind of a keyRow. Within a key they are sorted in this order, so that everything
// about the key is known before its first record.
type rowKind byte

const (
	kindHead      rowKind = iota // a copy of the head
	kindNeighbour                // an adjacent invalid row, whose key is uncertain, may be of this key
	kindInvalid                  // an invalid row
	kindRecord
)

// keyRow is a row, or a fact about its key, in a form that is independent of the source's layout.
type keyRow struct {
	// HashKey is the name of the Redis key, and SortKey is local; see keystore.LocalSortKey.
	tabular.Record
	kind rowKind
	role keystore.Role
	// tag is the hash key in the file; nil if that is the name.
	tag  []byte
	line int64
}

func keyRowOf(r *tabular.Record, line int64) keyRow {
	role, name, tagged := keystore.RoleOf(r.HashKey, r.SortKey)
	row := keyRow{Record: *r, kind: kindRecord, role: role, line: line}
	if isMark(r) {
		row.role = keystore.RoleDue // which is skipped, too
	} else if tagged {
		row.HashKey, row.SortKey, row.tag = name, keystore.LocalSortKey(r.SortKey, name, true), r.HashKey
	}
	return row
}

// original returns the record as the file has it.
func (r *keyRow) original() *tabular.Record {
	rec := r.Record
	if r.tag != nil {
		rec.HashKey, rec.SortKey = r.tag, keystore.AppendSortKey(nil, r.tag, r.HashKey, r.SortKey)
	}
	return &rec
}

func (r *keyRow) isStage() bool { return r.role == keystore.RoleStage && keystore.IsStage(r.Value) }

// isExact reports whether the row has the milliseconds of an expiry. The import's options may have
// changed that expiry, so beside the string of a Redis key its form is enough.
func (r *keyRow) isExact(besideString bool) bool {
	const size = 8
	return r.role == keystore.RoleExact &&
		(r.tag != nil || besideString && (r.Deleted || len(r.Value) == size) || keystore.ExactExpiry(r.Value, r.Expires.Unix()) != 0)
}

// needsItsKey reports whether the row means nothing without the other records of its key.
func (r *keyRow) needsItsKey() bool {
	return r.role == keystore.RoleHead && (r.Deleted || keystore.IsHead(r.Value)) || r.isStage() || keystore.IsPositional(r.SortKey)
}

func (r *keyRow) sameKey(o *keyRow) bool {
	return bytes.Equal(r.HashKey, o.HashKey) && bytes.Equal(r.tag, o.tag)
}

// keyRows sorts the rows of a file by Redis key, because other programs reorder exports, and
// because a key must be known to be complete before it is written.
type keyRows struct {
	sorter   wholekey.Sorter
	count    uint64
	encoded  clientlib.Record
	previous keyRow // only its key and line; line 0: there is none
	// uncertain is the line of the last row, if that was invalid and its key is uncertain.
	uncertain int64
}

// put adds a row to the sorter. Its sort key orders by tag, kind, local sort key and position.
func (s *keyRows) put(r *keyRow) error {
	key := append(binary.BigEndian.AppendUint16(s.encoded.SortKey[:0], uint16(len(r.tag))), r.tag...)
	key = append(key, byte(r.kind))
	for _, c := range r.SortKey { // escaped, so that the position does not affect the order
		key = append(key, c)
		if c == 0 {
			key = append(key, 0xff)
		}
	}
	s.count++
	key = binary.BigEndian.AppendUint64(append(key, 0, 0), s.count)
	value := append(s.encoded.Value[:0], byte(r.role), 0)
	if r.Deleted {
		value[1] = 1
	}
	value = append(binary.BigEndian.AppendUint64(value, uint64(r.line)), r.Value...)
	s.encoded = clientlib.Record{HashKey: r.HashKey, SortKey: key, Value: value, Expires: r.Expires}
	return s.sorter.Add(&s.encoded)
}

func decodeKeyRow(e *clientlib.Record) *keyRow {
	r := &keyRow{role: keystore.Role(e.Value[0]), line: int64(binary.BigEndian.Uint64(e.Value[2:]))}
	size, key := binary.BigEndian.Uint16(e.SortKey), e.SortKey[2:len(e.SortKey)-2-8]
	if size > 0 {
		r.tag = key[:size]
	}
	r.kind = rowKind(key[size])
	r.Record = tabular.Record{
		HashKey: e.HashKey, SortKey: bytes.ReplaceAll(key[size+1:], []byte{0, 0xff}, []byte{0}),
		Value: e.Value[10:], Expires: e.Expires, Deleted: e.Value[1] == 1,
	}
	return r
}

// putFact adds a fact about the key of a row.
func (s *keyRows) putFact(about *keyRow, kind rowKind, line int64) error {
	fact := *about
	fact.kind, fact.line = kind, line
	return s.put(&fact)
}

// add adds the record that a reader has just returned.
func (s *keyRows) add(in *files.Reader, rec *tabular.Record) (err error) {
	r := keyRowOf(rec, in.Row().Line)
	if r.role == keystore.RoleHead && keystore.IsHead(r.Value) {
		err = s.putFact(&r, kindHead, r.line)
	}
	if err == nil && s.uncertain != 0 {
		err = s.putFact(&r, kindNeighbour, s.uncertain)
	}
	p := &s.previous
	p.HashKey, p.tag, p.line, s.uncertain = append(p.HashKey[:0], r.HashKey...), append(p.tag[:0], r.tag...), r.line, 0
	return errors.Join(err, s.put(&r))
}

// addInvalid adds a row that the reader has just refused.
func (s *keyRows) addInvalid(in *files.Reader, e *tabular.RowError) (err error) {
	r := keyRow{role: keystore.RoleOther}
	keys, certain := in.KeysOf(e)
	if keys != nil {
		r = keyRowOf(keys, e.Line)
	}
	if !certain {
		s.uncertain = e.Line
		if s.previous.line != 0 {
			err = s.putFact(&s.previous, kindNeighbour, e.Line)
		}
	}
	if err == nil {
		r.Value, err = json.Marshal(rejectedRowOf(e, in.Names()))
	}
	return errors.Join(err, s.putFact(&r, kindInvalid, e.Line))
}

// each calls f with the rows in order. They belong to f.
func (s *keyRows) each(f func(*keyRow) error) error {
	return s.sorter.Each(func(e *clientlib.Record) error { return f(decodeKeyRow(e)) })
}

func (s *keyRows) close() { s.sorter.Close() }
