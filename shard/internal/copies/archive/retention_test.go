package archive

import (
	"context"
	"testing"
	"time"

	format "pegasus/engine/format/archive"
	"pegasus/engine/objstore"
)

// undeletableStore refuses all deletes, and counts them.
type undeletableStore struct {
	objstore.Store
	refused int
}

func (s *undeletableStore) Remove(context.Context, string) error {
	s.refused++
	return objstore.ErrDenied
}

func TestIdleArchiveAdvancesWithoutDeletes(t *testing.T) {
	local, err := objstore.Open(objstore.Settings{Type: objstore.TypeLocal, Root: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	store := &undeletableStore{Store: local}
	var primary Position
	for i := range int64(4) {
		archiveIdle(t.Context(), store, &primary, start+i*10*second)
		if trouble := primary.LastError(); trouble != "" {
			t.Errorf("round %d: %s", i, trouble)
		}
	}
	if store.refused != 1 {
		t.Errorf("%d deletes were tried, want 1", store.refused)
	}
	base := format.Base{Decree: idleDecree, Time: time.UnixMicro(start)}
	if err := format.Check(t.Context(), store, idlePartition, base, time.UnixMicro(start+25*second)); err != nil {
		t.Error(err)
	}
}
