package backup_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"

	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
)

// writeOnce refuses deletes and overwrites.
type writeOnce struct{ *memory }

func (s writeOnce) Write(ctx context.Context, name string, from io.ReadSeeker, size int64) (objstore.Info, error) {
	if _, exists := s.files[name]; exists {
		return objstore.Info{}, objstore.ErrDenied
	}
	return s.memory.Write(ctx, name, from, size)
}

func (writeOnce) Remove(context.Context, string) error { return objstore.ErrDenied }

func TestPutIsRepeatableWithoutOverwrites(t *testing.T) {
	s := writeOnce{newMemory()}
	for range 2 {
		if err := backup.Put(t.Context(), s, "f", []byte("one")); err != nil {
			t.Fatal(err)
		}
	}
	for _, other := range []string{"two", "on", "one more"} {
		if err := backup.Put(t.Context(), s, "f", []byte(other)); !objstore.IsRefusal(err) {
			t.Errorf("%q over another content: %v", other, err)
		}
	}
	s.fail["f"] = io.ErrUnexpectedEOF
	if err := backup.Put(t.Context(), s, "f", []byte("one")); !errors.Is(err, io.ErrUnexpectedEOF) || objstore.IsRefusal(err) {
		t.Errorf("while the file cannot be read: %v, want a transient error", err)
	}
}

func TestRefusedRemovalLeavesTheBackupWhole(t *testing.T) {
	s := writeOnce{recorded(t)}
	if err := backup.Remove(t.Context(), s, theirs); !objstore.IsRefusal(err) {
		t.Errorf("the removal: %v", err)
	}
	if problems, err := backup.Verify(t.Context(), s, theirs, nil); err != nil || len(problems) > 0 {
		t.Errorf("problems %v, %v", problems, err)
	}
}

func TestCompleteBackupOmitsTheFolderOfALeftOutTable(t *testing.T) {
	s := recorded(t)
	s.files[theirs.Dir()+"/dropped_17/meta/app_metadata"] = []byte("{}")
	if b := must(backup.Find(t.Context(), s, theirs))(t); !slices.Equal(b.Tables, []backup.Table{bp}) {
		t.Errorf("tables %v, want only %v", b.Tables, bp)
	}
}
