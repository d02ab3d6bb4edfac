package scrub_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"pegasus/engine"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/scrub"
)

const (
	period    = 24 * time.Hour
	fileCount = 5
	fileTime  = time.Hour
)

// slowStore has fileCount files, each of which takes fileTime to read at a limited rate.
type slowStore struct {
	engine.Scrubbable
	mu       sync.Mutex
	corrupt  uint64   // number of the file
	scrubbed []uint64 // files that were read whole at the limited rate
}

func (s *slowStore) TableFiles() (files []engine.TableFile, err error) {
	for n := range uint64(fileCount) {
		files = append(files, engine.TableFile{Name: fmt.Sprint(n + 1), Number: n + 1})
	}
	return files, nil
}

func (s *slowStore) VerifyFile(ctx context.Context, f engine.TableFile, o engine.ScrubOptions) error {
	if o.BytesPerSecond > 0 {
		select {
		case <-time.After(fileTime):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if o.BytesPerSecond > 0 {
		s.scrubbed = append(s.scrubbed, f.Number)
	}
	if f.Number == s.corrupt {
		return engine.ErrCorruption
	}
	return nil
}

func (*slowStore) VerifyManifest() error           { return nil }
func (*slowStore) CompactionFoundCorruption() bool { return false }
func (*slowStore) SuspendCompactions(bool) error   { return nil }

// serve runs a server with one primary for a while, in virtual time, and returns its last report
// and the names of its problems.
func serve(dir string, store *slowStore, d time.Duration) (last *proto.IntegrityReport, problems []string) {
	return serveBy(nil, dir, store, d)
}

// serveBy is serve with a cluster time.
func serveBy(clock *clustertime.Clock, dir string, store *slowStore, d time.Duration) (last *proto.IntegrityReport, problems []string) {
	var s scrub.Scrubber
	s.Track(proto.GPID{App: 1}, dir, store).SetPrimary(true)
	ctx, stop := context.WithCancel(context.Background())
	s.Start(ctx, scrub.Options{Period: period, Rate: 1, Clock: clock, Logger: zap.NewNop(), Report: func(r *proto.IntegrityReport) { last = r }})
	time.Sleep(d)
	for _, p := range s.Problems() {
		problems = append(problems, p.Name)
	}
	stop()
	s.Wait()
	return last, problems
}

// scrubScenarios return what the scrub got wrong. Each planted bug must fail one of them.
var scrubScenarios = map[string]func(dir string) error{
	"every file is read once, across restarts": func(dir string) error {
		store := &slowStore{}
		serve(dir, store, period/2-time.Hour)
		serve(dir, store, time.Hour+fileTime*5/2)
		report, problems := serve(dir, store, fileCount*fileTime)
		if !slices.Equal(store.scrubbed, []uint64{1, 2, 3, 4, 5}) || len(report.Due) != 1 || len(problems) > 0 {
			return fmt.Errorf("read %v, report %+v, problems %v", store.scrubbed, report, problems)
		}
		return nil
	},
	"damage is found and outlives a restart": func(dir string) error {
		store := &slowStore{corrupt: fileCount}
		for _, d := range []time.Duration{period/2 + (fileCount+1)*fileTime, time.Minute} {
			if report, problems := serve(dir, store, d); len(report.Damaged) != 1 || !slices.Equal(problems, []string{"corruption"}) {
				return fmt.Errorf("after %v: report %+v, problems %v", d, report, problems)
			}
		}
		store.corrupt = 0
		if _, problems := serve(dir, store, time.Minute); len(problems) > 0 {
			return errors.New("a replaced store is still damaged")
		}
		return nil
	},
	"progress from the future stops neither the scrub nor the comparisons": func(dir string) error {
		future := time.Now().AddDate(1, 0, 0)
		text, err := json.Marshal(scrub.Progress{Verified: future, Started: future, Next: 3, Compared: future})
		if err := errors.Join(err, os.WriteFile(filepath.Join(dir, scrub.ProgressFile), text, 0o644)); err != nil {
			return err
		}
		store := &slowStore{}
		report, problems := serve(dir, store, 2*fileCount*fileTime)
		if !slices.Equal(store.scrubbed, []uint64{1, 2, 3, 4, 5}) || len(report.Due) != 1 || len(problems) > 0 {
			return fmt.Errorf("read %v, report %+v, problems %v", store.scrubbed, report, problems)
		}
		return nil
	},
	"a clock that is behind at the start makes no scrub overdue": func(dir string) error {
		clock := clustertime.New()
		follow := func(offset time.Duration, status proto.ClockStatus) {
			clock.Update(func(now clustertime.Reading, k *clustertime.Keeper) {
				k.Follow(now, &proto.ClockReport{Time: now.Wall + offset.Microseconds(), Status: status, Echo: now.Mono})
			})
		}
		follow(-10*period, proto.ClockProvisional)
		time.AfterFunc(time.Hour, func() { follow(0, proto.ClockConfirmed) })
		store := &slowStore{}
		if _, problems := serveBy(clock, dir, store, time.Hour+2*fileTime); len(store.scrubbed)+len(problems) > 0 {
			return fmt.Errorf("read %v, problems %v", store.scrubbed, problems)
		}
		return nil
	},
	"a server that was down for a period is overdue until it has caught up": func(dir string) error {
		store := &slowStore{}
		serve(dir, store, time.Hour)
		time.Sleep(period)
		_, before := serve(dir, store, time.Hour/2)
		_, after := serve(dir, store, (fileCount+1)*fileTime)
		if !slices.Equal(before, []string{"scrub_overdue"}) || len(after) > 0 {
			return fmt.Errorf("problems %v, then %v", before, after)
		}
		return nil
	},
}

func runScenarios(t *testing.T) (err error) {
	for name, scenario := range scrubScenarios {
		synctest.Test(t, func(t *testing.T) {
			if failure := scenario(t.TempDir()); failure != nil {
				err = errors.Join(err, fmt.Errorf("%s: %w", name, failure))
			}
		})
	}
	return err
}

func TestScrub(t *testing.T) {
	t.Parallel()
	if err := runScenarios(t); err != nil {
		t.Error(err)
	}
}
