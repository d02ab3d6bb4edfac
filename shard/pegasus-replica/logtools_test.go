package main

import (
	"errors"
	"strings"
	"testing"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/receipt"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

func TestLogDumpShowsReceiptsWithoutTheirReplies(t *testing.T) {
	var b engine.BatchBuilder
	b.Put(engine.AppendKey(nil, []byte("h"), []byte("s")), 0, 0, []byte("v"))
	table := receipt.Table{Budget: new(receipt.Budget)}
	b.AttachReceipts(table.Propose(nil, "ann", &proto.WriteID{Client: 0xab, Seq: 7, Issued: 1}, []byte("secret"), receipt.MaxReply))

	dir := t.TempDir()
	options := mutlog.Options{Sync: mutlog.SyncOS, SegmentSize: 512 << 10, MaxPending: 192 << 10, MaxRecord: 128 << 10, MaxPartitions: 64}
	log, _, err := mutlog.Open(disk.OS(), dir, options, func(mutlog.Record) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	record := mutlog.Record{GPID: proto.GPID{App: 1}, Ballot: 1, Decree: 1, Timestamp: 1, Payload: b.Bytes()}
	if err := errors.Join(log.Append(&record), log.Drain(nil), log.Close()); err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	if code := runTool("mlog_dump", []string{"--detailed", "--input=" + dir}, &out, &out); code != 0 || strings.Contains(out.String(), "secret") {
		t.Errorf("exit code %d:\n%s", code, &out)
	}
	for _, want := range []string{"1 records", "1 receipts", `set "h" : "s"`, `write 7 of client 00000000000000ab, user "ann", reply of 6 bytes`} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the output lacks %s:\n%s", want, &out)
		}
	}
}
