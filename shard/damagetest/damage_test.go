//go:build system

package damagetest

import (
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/consensus/mutlog"
	"pegasus/netcore/testenv"
)

// envAll selects every case. By default there is a seeded one for each kind of file after a crash,
// and for a third of the kinds after a clean stop.
const envAll = "PEGASUS_DAMAGE_ALL"

// setups have every pair of the ways to stop, to sync and to encrypt.
var setups = map[string]setup{
	"crash,group":          {crash: true, sync: mutlog.SyncGroup, metas: 3, shards: 1},
	"crash,os,encrypted":   {crash: true, sync: mutlog.SyncOS, encrypt: true, metas: 1, shards: 2},
	"stop,group,encrypted": {sync: mutlog.SyncGroup, encrypt: true, metas: 3, shards: 2},
	"stop,os":              {sync: mutlog.SyncOS, metas: 1, shards: 1},
}

// order says when the damaged server starts, relative to the intact ones.
type order string

const (
	first    order = "first"
	together order = "together"
	last     order = "last"
)

// TestDamagedFileLosesNothing damages the first replica server or the first meta server.
func TestDamagedFileLosesNothing(t *testing.T) {
	for name, s := range setups {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLayout(t, s)
			var im image
			var acked *history
			t.Run("history", func(t *testing.T) { acked, im = makeHistory(l.run(t, time.Minute)) })
			if im == nil {
				return
			}
			orders := []order{first, together, last}
			each(t, l, im, l.replicaDir(0), orders, acked.startWithDamagedReplica)
			if s.metas == 1 {
				orders = orders[:1]
			}
			each(t, l, im, l.metaDir(0), orders, acked.startWithDamagedMeta)
		})
	}
}

// each runs check on damaged copies of an image, for every kind of file in dir.
func each(t *testing.T, l *layout, im image, dir string, orders []order, check func(*cluster, order)) {
	rng := rand.New(rand.NewPCG(testenv.Seed(t), uint64(crc32.ChecksumIEEE([]byte(t.Name())))))
	kinds := im.kinds(dir)
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		damages, orders := im.damages(kinds[kind], dir != l.metaDir(0)), orders
		if os.Getenv(envAll) == "" {
			if !l.crash && rng.IntN(3) > 0 {
				continue
			}
			damages, orders = damages[rng.IntN(len(damages)):][:1], orders[rng.IntN(len(orders)):][:1]
		}
		for _, d := range damages {
			for _, o := range orders {
				name := fmt.Sprintf("%s:%s,%s,starts %s", filepath.Base(dir), strings.ReplaceAll(kind, "/", ":"), d.name, o)
				t.Run(name, func(t *testing.T) {
					im.restore(t, l.root)
					for _, path := range d.paths {
						testenv.Must(t, d.harm.do(path, im[path]))
					}
					check(l.run(t, time.Second), o)
				})
			}
		}
	}
}

// refused reports whether a damaged server has refused to start. Its error must name the place.
func (c *cluster) refused(err error, dir string) bool {
	c.t.Helper()
	if err != nil && !strings.Contains(err.Error(), dir) {
		c.t.Errorf("the refusal does not name %s: %v", dir, err)
	} else if err != nil {
		c.t.Log("refused:", err)
	}
	return err != nil
}

func (h *history) startWithDamagedReplica(c *cluster, o order) {
	c.startMetas(0)
	if o != first {
		c.startReplicas(1)
	}
	if o == last {
		h.read(c, replicated, false)
	}
	members := servers
	if c.refused(c.tryReplica(0), c.replicaDir(0)) {
		members--
	} else {
		c.awaitReport(0)
	}
	if o == first {
		if members == servers {
			h.read(c, replicated, true)
		}
		c.startReplicas(1)
		c.awaitReport(1)
		c.awaitReport(2)
	}
	c.awaitMembers(replicated, members)
	h.read(c, replicated, false)
	h.read(c, unreplicated, true)
	c.recall(h.droppedID)
	h.read(c, dropped, true)
	c.writeOnce()
	for i := 1; i < servers; i++ {
		if dirs, _ := filepath.Glob(filepath.Join(c.replicaDir(i), "*", "*.quarantined")); len(dirs) > 0 {
			c.t.Errorf("intact replicas are quarantined: %v", dirs)
		}
	}
}

// startWithDamagedMeta first pairs the damaged server with the last one, which lags. Together they
// are a majority in which only the damaged server had the newest changes.
func (h *history) startWithDamagedMeta(c *cluster, o order) {
	if o != first {
		c.startMetas(1)
	}
	if o == last {
		h.readSetting(c)
	}
	if c.refused(c.tryMeta(0), c.metaDir(0)) {
		if c.metas == 1 {
			return
		}
		testenv.Must(c.t, os.RemoveAll(c.metaDir(0))) // as the refusal advises
		testenv.Must(c.t, c.tryMeta(0))
	}
	if o == first {
		c.startMetas(2)
		testenv.Eventually(c.t, "the group answers, or the damaged server waits to join", func() bool {
			return c.meta[0].Journal.Waiting() != "" || h.trySetting(c) == nil
		})
		c.startMetas(1)
	}
	h.readSetting(c)
	testenv.Eventually(c.t, "the damaged server has caught up", c.meta[0].Journal.CaughtUp)
	c.startReplicas(0)
	h.read(c, replicated, false)
}
