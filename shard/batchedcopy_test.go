package shard

import (
	"strings"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/nodetest/fixture"
)

func (s *solo) copyRecord(id proto.WriteID, key, value string) (seq int32) {
	var b engine.BatchBuilder
	b.Put(fixture.RawKey(key, ""), 0, 0, []byte(value))
	s.turn(func() {
		seq = s.request(proto.CodeBulkLoad, solo1, func(dst []byte) []byte {
			return (&proto.LoadRequest{Since: proto.LoadNow, Records: b.Bytes()}).AppendArgs(id.Append(dst))
		})
	})
	s.finish()
	return seq
}

func TestDelayedBatchDoesNotUndoALaterOne(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log")
	s.open(solo1, mem.New(mem.Options{}))
	first := proto.WriteID{Client: 7, Seq: 1, Issued: time.Now().UnixMicro()}
	repeat, second := first, first
	repeat.Repeat, second.Seq, second.Acked = true, 2, 1
	s.want(s.copyRecord(repeat, "k", "old"), proto.ErrOK)
	s.want(s.copyRecord(repeat, "k", "old"), proto.ErrOK)
	s.want(s.copyRecord(second, "k", "new"), proto.ErrOK)
	s.copyRecord(first, "k", "old")
	if got := s.read("k"); got != "new" {
		t.Errorf("read %q", got)
	}
}

func TestBatchedCopyAcceptsOnlyBatches(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log", func(o *Options) { o.Limits.MaxWrite = 1000 })
	p, large := s.open(solo1, mem.New(mem.Options{})), strings.Repeat("v", 2000)
	put := func(value string, want proto.ErrCode) {
		t.Helper()
		seq := s.put("k", value)
		s.finish()
		s.want(seq, want)
	}
	s.describe(p, map[string]string{proto.EnvCopyOf: "9"}) // as by the shell of release 1.5.0
	put(large, proto.ErrOK)
	s.describe(p, map[string]string{proto.EnvCopyOf: "9", proto.EnvBatched: "true"})
	put("small", proto.ErrOperationDisabled)
	s.want(s.copyRecord(proto.WriteID{}, "k", large), proto.ErrOK)
	s.describe(p, map[string]string{proto.EnvBatched: "true"}) // dropped and recalled
	put("small", proto.ErrOK)
	put(large, proto.ErrInvalidData)
}
