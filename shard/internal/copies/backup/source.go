package backup

import (
	"fmt"
	"strconv"
	"time"

	"pegasus/engine/format/archive"
	format "pegasus/engine/format/backup"
)

// The envs of a restored table. Those that identify the backup are from Apache Pegasus; the others
// are extensions.
const (
	envProvider   = "restore.block_service_provider"
	envRoot       = "restore.cluster_name"
	envPath       = "restore.restore_path"
	envPolicy     = "restore.policy_name"
	envAppName    = "restore.app_name"
	envAppID      = "restore.app_id"
	envBackupID   = "restore.backup_id"
	envSkipBad    = "restore.skip_bad_partition"
	envPartitions = "restore.partition_count" // of the backup; absent: as many as the new table has
	envTime       = "restore.time"            // microseconds since 1970; absent: when the backup was made
	envCopy       = "restore.copy"            // ID/UUID; see Source.Copy
)

// Source says where the records of a new table come from.
type Source struct {
	Provider   string
	Table      format.Table
	Partitions int32 // of the backup; 0: as many as the new table has
	SkipBad    bool  // skip missing or damaged partitions of the backup
	// Until is the point in time to restore from the archive. Zero means the time of the backup.
	Until time.Time
	// Copy is a table that replaced Table before Until, or zero. Its archive has all its records,
	// so the backup is not read, and Partitions is the count of its creation.
	Copy archive.TableID
}

// SourceOf reads the envs of a table. It returns nil for one that is not restored.
func SourceOf(envs map[string]string) (*Source, error) {
	if envs[envBackupID] == "" {
		return nil, nil
	}
	number := func(key string, bits int) (int64, error) {
		n, err := strconv.ParseInt(envs[key], 10, bits)
		if err == nil && n <= 0 {
			err = strconv.ErrRange
		}
		if err != nil {
			return 0, fmt.Errorf("env %s is %q: %w", key, envs[key], err)
		}
		return n, nil
	}
	s := &Source{Provider: envs[envProvider], SkipBad: envs[envSkipBad] == "true"}
	id, err := number(envBackupID, 64)
	if err != nil {
		return nil, err
	}
	app, err := number(envAppID, 32)
	if err != nil {
		return nil, err
	}
	if envs[envPartitions] != "" {
		n, err := number(envPartitions, 32)
		if err != nil {
			return nil, err
		}
		s.Partitions = int32(n)
	}
	if envs[envTime] != "" {
		us, err := number(envTime, 64)
		if err != nil {
			return nil, err
		}
		s.Until = time.UnixMicro(us)
	}
	if text := envs[envCopy]; text != "" {
		if s.Copy, err = archive.ParseTableID(text); err != nil {
			return nil, fmt.Errorf("env %s is %q: %w", envCopy, text, err)
		}
	}
	place := format.Place{Root: format.Root(envs[envPath], envs[envRoot]), Policy: envs[envPolicy], ID: id}
	s.Table = format.Table{Place: place, Name: envs[envAppName], ID: int32(app)}
	return s, nil
}

// of returns the partitions of the backup that can hold records of partition index of a table with
// that many partitions.
func (s *Source) of(index, partitions int32) (all []int32) {
	had := s.had(partitions)
	for q := range had {
		if overlap(q, had, index, partitions) {
			all = append(all, q)
		}
	}
	return all
}

// overlap reports whether partition i of m and partition j of n can have common keys. A record's
// partition is its hash modulo the count, so the indexes must agree modulo any common divisor.
func overlap(i, m, j, n int32) bool {
	for n != 0 {
		m, n = n, m%n
	}
	return i%m == j%m
}

// had is the number of partitions in the backup.
func (s *Source) had(partitions int32) int32 {
	if s.Partitions == 0 {
		return partitions
	}
	return s.Partitions
}
