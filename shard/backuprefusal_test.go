package shard

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

var errRetained = fmt.Errorf("%w: under retention", objstore.ErrDenied)

// retainingStore refuses to delete existing files, and the writes that refuses selects.
type retainingStore struct {
	objstore.Store
	refuses func(exists bool) bool
}

func (s retainingStore) Write(ctx context.Context, name string, from io.ReadSeeker, size int64) (objstore.Info, error) {
	if _, err := s.Stat(ctx, name); s.refuses(err == nil) {
		return objstore.Info{}, errRetained
	}
	return s.Store.Write(ctx, name, from, size)
}

func (s retainingStore) Remove(ctx context.Context, name string) error {
	if _, err := s.Stat(ctx, name); err == nil {
		return errRetained
	}
	return nil
}

// repeatingStore sends each write twice, as after a lost response.
type repeatingStore struct{ objstore.Store }

func (s repeatingStore) Write(ctx context.Context, name string, from io.ReadSeeker, size int64) (objstore.Info, error) {
	if info, err := s.Store.Write(ctx, name, from, size); err != nil {
		return info, err
	}
	return s.Store.Write(ctx, name, from, size)
}

func refuseNone(bool) bool              { return false }
func refuseAll(bool) bool               { return true }
func refuseOverwrites(exists bool) bool { return exists }

// newWrappedBackup is newCutBackup with a wrapper around the provider.
func newWrappedBackup(t *testing.T, wrap func(objstore.Store) objstore.Store) cutBackup {
	root, folder := WithFolder(t)
	var o Options
	folder(&o)
	o.Backup.Providers.Wrap(wrap)
	c := newCluster(t, 1, folder)
	c.Table(1, 1, nil)
	return cutBackup{c, root}
}

func TestSecondCutSucceedsIfTheFirstIsRetained(t *testing.T) {
	t.Parallel()
	for name, wrap := range map[string]func(objstore.Store) objstore.Store{
		"no deletes":     func(s objstore.Store) objstore.Store { return retainingStore{s, refuseNone} },
		"no overwrites":  func(s objstore.Store) objstore.Store { return retainingStore{s, refuseOverwrites} },
		"lost responses": func(s objstore.Store) objstore.Store { return repeatingStore{retainingStore{s, refuseOverwrites}} },
	} {
		t.Run(name, func(t *testing.T) { backUpTwoCuts(t, newWrappedBackup(t, wrap)) })
	}
}

func TestRefusedUploadFailsTheBackup(t *testing.T) {
	t.Parallel()
	b := newWrappedBackup(t, func(s objstore.Store) objstore.Store { return retainingStore{s, refuseAll} })
	b.prepare()
	s := b.order(b.cut(0), "the failure", func(s proto.BackupState) bool { return s.Step == proto.BackupFailed })
	if s.Err != proto.ErrInvalidParameters || !strings.Contains(s.Reason, "under retention") {
		t.Errorf("%v: %s", s.Err, s.Reason)
	}
}
