package transfer

import (
	"errors"
	"path"
	"strings"
	"testing"

	"pegasus/netcore/proto"
)

func TestOtherClusterIsRefused(t *testing.T) {
	t.Parallel()
	in := func(id byte) Options {
		return Options{Cluster: func() proto.ClusterUUID { return proto.ClusterUUID{id} }}
	}
	for _, c := range []struct {
		server, learner byte // 0: a release without UUIDs
		refused         bool
	}{{1, 1, false}, {1, 0, false}, {0, 1, false}, {1, 2, true}} {
		_, addr := offered(t, randomTree(1, 17), in(c.server))
		_, err := Fetch(within(t), addr, testID, path.Join(t.TempDir(), "learn"), in(c.learner))
		if !c.refused {
			must(t, err)
		} else if !errors.Is(err, ErrUnknown) || !strings.Contains(err.Error(), otherCluster) {
			t.Errorf("a learner of another cluster got %v", err)
		}
	}
}
