package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func batchWithSlots() []byte {
	var b engine.BatchBuilder
	b.PutTransaction(0, []byte("size"), nil)
	b.PutTransaction(1, []byte("intent"), nil)
	b.Delete(engine.TransactionKey(2))
	b.Put(engine.AppendKey(nil, []byte("h"), []byte("s")), 0, 0, []byte("v"))
	return b.Bytes()
}

func TestLogDumpNamesSlots(t *testing.T) {
	text, err := new(tool).logRecords(&mutlog.Entry{Record: mutlog.Record{Payload: batchWithSlots()}}, new(logEntry))
	if err != nil || !strings.Contains(text, "set transaction slot 1 => \"intent\"\n    del transaction slot 2\n") {
		t.Errorf("%v: %s", err, text)
	}
}

func TestExportOfABackupWarnsOfOpenTransactions(t *testing.T) {
	shared, err := rocks.NewShared(rocks.SharedOptions{})
	must(t, err)
	defer shared.Close()
	s, err := rocks.Open(t.TempDir(), rocks.Options{Shared: shared})
	must(t, err)
	must(t, s.Apply(1, batchWithSlots()))
	dir, root := filepath.Join(t.TempDir(), "checkpoint"), t.TempDir()
	_, err = s.Checkpoint(dir, true)
	must(t, errors.Join(err, s.Close()))

	store, err := objstore.Open(objstore.Settings{Type: objstore.TypeLocal, Root: root})
	must(t, err)
	p := backup.Partition{Table: backup.Table{Place: backup.Place{ID: 1}, Name: "t", ID: 2}, Folder: "chkpt"}
	files, err := os.ReadDir(dir)
	must(t, err)
	for _, f := range files {
		content, err := os.ReadFile(filepath.Join(dir, f.Name()))
		must(t, err)
		info, err := store.Write(t.Context(), p.Path(backup.File{Name: f.Name()}), bytes.NewReader(content), int64(len(content)))
		must(t, err)
		p.Files = append(p.Files, backup.File{Name: f.Name(), Size: info.Size, MD5: info.MD5})
	}
	must(t, p.Finish(t.Context(), store))
	must(t, backup.WriteTable(t.Context(), store, p.Table, &proto.AppInfo{AppID: 2, PartitionCount: 1}))

	var out, said strings.Builder
	code := runTool("backup_records", []string{filepath.Join(root, "1")}, &out, &said)
	if code != 0 || out.String() != "\"h\" : \"s\" => \"v\"\n" || !strings.Contains(said.String(), "partition 0 had 1 open transactions") {
		t.Errorf("exit code %d:\n%s%s", code, &out, &said)
	}
}
