package shard

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/consensus"
	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// commitSlots replicates records of transactions without the protocol.
func (c *cluster) commitSlots(g proto.GPID, records ...txn.Record) {
	var b engine.BatchBuilder
	for _, r := range records {
		b.PutTransaction(r.Slot, r.Content, nil)
	}
	decree := onPartition(c.Node, g, func(p *partition) proto.Decree {
		p.step(&consensus.Event{Kind: consensus.EventPropose, Timestamp: p.writes.Stamp(), Batch: b.Bytes()})
		return p.replica.Prepared()
	})
	testenv.Eventually(c.T, "the slots to be committed", func() bool {
		return onPartition(c.Node, g, func(p *partition) bool { return p.replica.Committed() >= decree })
	})
}

// Earlier releases refuse a backup with the version file, so only tables that need it get it.
func TestBackupOfATableWithTransactionsNamesItsVersion(t *testing.T) {
	t.Parallel()
	b := newCutBackup(t)
	b.Dial().Put(1, 1, "key", "s", "v")
	file, cut := filepath.Join(b.root, "r", "1000", "t_1", "meta", "cluster_version"), int64(0)
	for _, directory := range []string{"absent", "in the log", "in the checkpoint"} {
		b.prepare()
		if directory == "in the log" {
			b.commitSlots(cutPartition, txn.Directory(1))
		}
		cut = b.cut(cut)
		b.upload(cut)
		text, _ := os.ReadFile(file)
		if strings.Contains(string(text), "1.6.0") == (directory == "absent") {
			t.Errorf("the directory is %s, and the version is %q", directory, text)
		}
		_ = os.Remove(file) // it may be absent
	}
}
