package admin

import (
	"fmt"
	"math"
	"strconv"
	"time"

	"pegasus/netcore/httpfront"
	"pegasus/shard/internal/storage/datadir"
)

// retentionFlags returns the Apache Pegasus flags for how long quarantined, garbage and migrated
// replicas stay on disk. Disk balancing tools set them to a few seconds, wait for the space, and
// restore them.
func (s *Server) retentionFlags() []httpfront.Flag {
	now := s.Cleaner.Retention()
	flag := func(kind string, keep time.Duration, field func(*datadir.Retention) *time.Duration) httpfront.Flag {
		return httpfront.Flag{
			Name: "gc_disk_" + kind + "_replica_interval_seconds", Section: "replication", Type: "FV_UINT64", Value: keepSeconds(keep),
			Set: func(value string) error {
				seconds, err := strconv.ParseUint(value, 10, 64)
				if err != nil {
					return fmt.Errorf("%q: want a number of seconds", value)
				}
				s.Cleaner.Change(func(t *datadir.Retention) { *field(t) = keepFor(seconds) })
				return nil
			},
		}
	}
	return []httpfront.Flag{
		flag("error", now.Failed, func(t *datadir.Retention) *time.Duration { return &t.Failed }),
		flag("garbage", now.Garbage, func(t *datadir.Retention) *time.Duration { return &t.Garbage }),
		flag("migration_origin", now.Originals, func(t *datadir.Retention) *time.Duration { return &t.Originals }),
	}
}

// For a flag, 0 means at once and only a very long time means forever; for datadir.Retention, 0
// means forever.

func keepFor(seconds uint64) time.Duration {
	if seconds > math.MaxInt64/uint64(time.Second) {
		return 0
	}
	return max(time.Duration(seconds)*time.Second, time.Nanosecond)
}

func keepSeconds(keep time.Duration) string {
	if keep == 0 {
		return strconv.FormatUint(math.MaxUint64, 10)
	}
	return strconv.FormatInt(int64(keep/time.Second), 10)
}
