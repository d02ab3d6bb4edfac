package metasvc

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

func TestHealthAndCreateNameTheMissingServers(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1, func(o *server.Options) { o.MinLiveNodes = 2 })
	client, err := clientlib.Dial(clientlib.Options{Metas: g.metas(), Timeout: testenv.Timeout})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	refuses := func(replicas int32, hint string) {
		t.Helper()
		testenv.Succeeds(t, "the refusal "+hint, func() error {
			_, err := client.CreateTable(t.Context(), clientlib.TableSpec{Name: "t", Replicas: replicas})
			var answer *clientlib.ServerError
			if !errors.As(err, &answer) || answer.Code != proto.ErrStateFreezed || !strings.HasPrefix(answer.Hint, hint) || hint == "" && answer.Hint != "" {
				return fmt.Errorf("create returns %v", err)
			}
			return nil
		})
	}
	lists := func(k *problem.Kind) {
		t.Helper()
		testenv.Succeeds(t, "health to list "+k.Name, func() error {
			if h, err := admin.New(client).Health(t.Context()); err != nil || h.State == proto.StateHealthy || h.Counts[k.Name] != 1 {
				return fmt.Errorf("health returns %+v, %v", h, err)
			}
			return nil
		})
	}

	lists(problem.NoReplicaServers)
	refuses(3, "no replica server has joined")

	startNode(t, 1, g.metas())
	lists(problem.ClusterFrozen)
	refuses(3, "3 replicas: only 1 replica servers are alive")
	refuses(1, "1 of 1 replica servers are alive, fewer than")

	// Without a hint the shell advises set_meta_level.
	if _, err := admin.New(client).SetMetaLevel(t.Context(), proto.LevelFreezed); err != nil {
		t.Fatal(err)
	}
	refuses(1, "")
}
