package scrub_test

import (
	"bytes"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/scrub"
)

func TestSlotsAreComparedAndAreNoFutureTimestamps(t *testing.T) {
	digest := func(content string) []byte {
		var b engine.BatchBuilder
		b.PutTransaction(1, []byte(content), nil)
		b.Put(engine.AppendKey(nil, []byte("h"), nil), 0, engine.Timetag(500, 0, false), nil)
		store := mem.New(mem.Options{})
		if err := store.Apply(1, b.Bytes()); err != nil {
			t.Fatal(err)
		}
		s, err := scrub.TakeSnapshot(store, 1, engine.TableOptions{PartitionVersion: -1}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		defer s.Records.Close()
		d, err := s.Digest(t.Context(), &proto.IntegrityOrder{Time: time.Now().Unix()}, 0)
		if newest, _ := s.NewestTimestamp(); err != nil || newest != 500 {
			t.Errorf("the newest timestamp is %d: %v", newest, err)
		}
		return d.Buckets
	}
	if bytes.Equal(digest("intent"), digest("another intent")) {
		t.Error("replicas with different intents have the same digest")
	}
}
