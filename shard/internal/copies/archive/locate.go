package archive

import (
	"errors"
	"fmt"
	"sync"
	"time"

	format "pegasus/engine/format/archive"
	"pegasus/engine/format/backup"
)

// claimTimeout is how long a primary waits quietly for the meta leader to claim its folder.
const claimTimeout = 10 * time.Second

// locate finds the folder of each partition, with one lookup per provider and table. It runs in
// every round, so that nothing is written into the history of another cluster or table, or into an
// empty mount point. A partition whose folder has changed is looked up again.
func (r *Round) locate() {
	type table struct {
		provider string
		id       int32
	}
	clusterRoots, tableRoots := map[string]func() (string, error){}, map[table]func() (string, error){}
	backups := map[string]func() ([]backup.Backup, error){}
	for _, w := range r.parts {
		if w.err != nil {
			continue
		}
		p := &w.part
		if clusterRoots[p.Provider] == nil {
			clusterRoots[p.Provider] = sync.OnceValues(func() (string, error) { return backup.OwnRoot(w.ctx, w.store, r.root, p.Cluster) })
			clusterRoot := clusterRoots[p.Provider]
			backups[p.Provider] = sync.OnceValues(func() ([]backup.Backup, error) {
				root, err := clusterRoot()
				if err != nil {
					return nil, err
				}
				return backup.List(w.ctx, w.store, root)
			})
		}
		w.backups = backups[p.Provider]
		clusterRoot, key := clusterRoots[p.Provider], table{p.Provider, p.GPID.App}
		if tableRoots[key] == nil {
			tableRoots[key] = sync.OnceValues(func() (string, error) {
				root, err := clusterRoot()
				if err != nil {
					return "", err
				}
				return format.OwnRoot(w.ctx, w.store, root, p.GPID.App, p.Table)
			})
		}
		tableRoot := tableRoots[key]
		r.do(func() { w.located(tableRoot()) })
	}
	r.writing.Wait()
}

func (w *partitionRound) located(root string, err error) {
	if errors.Is(err, backup.ErrUnclaimed) {
		err = fmt.Errorf("provider %s: %w; check that it is mounted here and that this server and the meta servers have the same [backup] section", w.part.Provider, err)
	}
	w.fail(err)
	if err == nil && root != w.at.Root {
		w.at.Root, w.look = root, true
	}
}

// awaitsClaim reports whether the archive has just begun and its folder is not claimed yet.
func (w *partitionRound) awaitsClaim() bool {
	return errors.Is(w.err, backup.ErrUnclaimed) && w.part.Now-w.part.since < claimTimeout.Microseconds()
}

// AwaitsClaim reports, on the loop, whether the next round should come soon: the meta leader is
// about to claim a folder.
func (r *Round) AwaitsClaim() bool {
	for _, w := range r.parts {
		if w.awaitsClaim() {
			return true
		}
	}
	return false
}
