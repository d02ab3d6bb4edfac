package duplicate

import (
	"testing"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
)

func TestDeletionDoesNotOutrankLaterWriteOfItsMutation(t *testing.T) {
	const written, proposed = 500, 900
	var b engine.BatchBuilder
	put := func(key string) { b.Put([]byte(key), 0, engine.Timetag(written, 1, false), []byte("v")) }
	b.Delete([]byte("deleted"))
	b.Delete([]byte("rewritten"))
	put("rewritten")
	put("deleted last")
	b.Delete([]byte("deleted last"))
	deletions := deletionTimes{mutation: &mutlog.Record{Timestamp: proposed, Payload: b.Bytes()}}
	for key, want := range map[string]int64{"deleted": proposed, "rewritten": written, "deleted last": proposed} {
		if got := deletions.of([]byte(key)); got != want {
			t.Errorf("%s: timestamp %d, want %d", key, got, want)
		}
	}
}
