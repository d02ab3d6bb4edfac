package toredis

import (
	"bytes"
	"fmt"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/rdb"
	"pegasus/netcore/resp"
)

// libraries merges the libraries of functions of all tables, because a Redis has one set for all its
// databases. Of two that conflict, the one of the lower database is exported.
type libraries struct {
	*Export
	version rdb.Version
	write   func(db int, source []byte) error

	records  []*clientlib.Record // of the current table
	exported map[string][]byte   // the values of records, by sort key
}

// add takes a record of keystore.RoleScript.
func (l *libraries) add(r *clientlib.Record) error {
	if keystore.IsLibrary(r.SortKey) || keystore.IsFunction(r.SortKey) {
		l.records = append(l.records, &clientlib.Record{SortKey: bytes.Clone(r.SortKey), Value: bytes.Clone(r.Value)})
	}
	return nil
}

// endTable writes the libraries of a database.
func (l *libraries) endTable(db int) error {
	records, members := l.records, map[string][]*clientlib.Record{}
	l.records = nil
	for _, r := range records {
		key := string(r.SortKey)
		if keystore.IsFunction(r.SortKey) {
			key = keystore.LibrarySortKey(r.Value)
		}
		members[key] = append(members[key], r)
	}
	for _, r := range records {
		if keystore.IsLibrary(r.SortKey) && !bytes.Equal(l.exported[string(r.SortKey)], r.Value) {
			if err := l.export(db, r.Value, members[string(r.SortKey)]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *libraries) export(db int, source []byte, records []*clientlib.Record) error {
	if l.version < rdb.Redis70 {
		return l.omitLibrary(db, source, "it needs Redis 7.0 or later")
	}
	for _, r := range records {
		if l.exported[string(r.SortKey)] != nil {
			return l.omitLibrary(db, source, "another database has a different library or function of the same name")
		}
	}
	for _, r := range records {
		l.exported[string(r.SortKey)] = r.Value
	}
	return l.write(db, source)
}

// omitLibrary names a library by its first line.
func (x *Export) omitLibrary(db int, source []byte, why string) error {
	line, _, _ := bytes.Cut(source, []byte("\n"))
	return x.omit(db, line, "a library of functions: "+why)
}

func (w *serverWriter) writeLibrary(db int, source []byte) error {
	command := wholekey.Words("FUNCTION", "LOAD", "REPLACE", source)
	if w.keep {
		command = wholekey.Words("FUNCTION", "LOAD", source)
	}
	if err := w.drain(); err != nil {
		return err
	}
	if err := w.conn.Send(command); err != nil {
		return err
	}
	r, err := resp.Read(w.conn.In)
	if err != nil || !r.IsError() || bytes.HasPrefix(r.Text, []byte("ERR Library '")) { // it is kept
		return err
	}
	return w.omitLibrary(db, source, fmt.Sprintf("Redis refuses it: %s", r.Text))
}
