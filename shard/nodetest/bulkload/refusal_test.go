package bulkload

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"pegasus/engine/format/bulkload/bulkloadtest"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

type unreadableStore struct{ objstore.Store }

func (unreadableStore) Read(context.Context, string) (io.ReadCloser, objstore.Info, error) {
	return nil, objstore.Info{}, fmt.Errorf("%w: by policy", objstore.ErrDenied)
}

func TestRefusalFailsALoadOnlyBeforeItWrites(t *testing.T) {
	t.Parallel()
	_, folder := nodetest.WithFolder(t)
	c := nodetest.NewCluster(t, 1, folder, func(o *shard.Options) {
		o.Backup.Providers.Wrap(func(s objstore.Store) objstore.Store { return unreadableStore{s} })
	})
	c.Table(1, 1, nil)
	l := fixture.NewLoading(t, c.Meta, 1, 1, bulkloadtest.Folder)
	if s := l.Until(firstLoaded, c.Node.ID(), proto.LoadFetch, proto.LoadFailed); !strings.Contains(s.Reason, "by policy") {
		t.Errorf("the reason is %q", s.Reason)
	}
	l.Order.Load++
	testenv.Eventually(t, "a load that writes to wait for the provider", func() bool {
		return strings.Contains(l.Until(firstLoaded, c.Node.ID(), proto.LoadWrite, proto.LoadWaiting).Reason, "by policy")
	})
}
