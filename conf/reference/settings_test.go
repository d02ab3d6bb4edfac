package reference

import (
	"testing"

	"pegasus/metasvc/core/catalog"
)

const setByDuplication = "Set by `add_dup` on a table that it creates in the other cluster."

// settings describes each table setting. Types and ranges come from the validation rules.
var settings = map[string]string{
	"default_ttl": "Seconds to live for records that are written without a TTL. 0 or unset: they do not expire. " +
		"Older records get it from a [manual compaction](../operate/tables.md#default-ttl-and-compaction-rules).",
	"business.info": "Free text for operators; the servers ignore it.",
	"backup.archive": "Provider that receives the table's log, for " +
		"[point-in-time restore](../operate/backup.md).",
	"redis.notify_keyspace_events": "The [keyspace notifications](../develop/redis-pubsub.md) to publish, " +
		"in the letters of Redis's `notify-keyspace-events`. Unset: none.",
	"redis.chunk_above": "Length in bytes above which a string that is changed in place is " +
		"[stored in chunks](redis-compatibility.md#large-strings). Unset: 4096.",
	"redis.numbered": "Makes the table `dbN` the [Redis database](../develop/redis.md#databases) N. It has no effect on other names.",
	"redis.raw_loads": "Lets [bulk loads](../operate/bulk-load.md#redis-keys) write any record, " +
		"without regard to Redis keys and the layout.",
	"replica.deny_client_request": "Refuses reads, writes or both. `timeout` sends no reply, " +
		"`reconfig` answers `ERR_INVALID_STATE`.",
	"replica.local_reads":               "Lets secondaries answer linearizable reads. Default: `false`.",
	"replica.write_throttling":          "Limits writes per second; see [Throttling](#throttling).",
	"replica.write_throttling_by_size":  "Limits bytes of write requests per second.",
	"replica.read_throttling":           "Limits reads per second.",
	"replica.read_throttling_by_size":   "Limits bytes that reads return per second.",
	"replica.backup_request_throttling": "Limits reads per second that a secondary may answer.",
	"replica.slow_query_threshold": "Milliseconds from which a request enters the slow log. " +
		"Unset: the server's setting.",
	"replica.rocksdb_iteration_threshold_time_ms": "Time limit of one range read. 0: none. " +
		"Unset: the server's setting.",
	"replica.rocksdb_block_cache_enabled": "`false`: reads do not fill the block cache.",
	"replica.split.validate_partition_hash": "Refuses keys of other partitions, and compacts " +
		"their records away. A split sets it.",
	"rocksdb.usage_scenario": "Tunes compaction: `prefer_write` tolerates more level-0 files, " +
		"`bulk_load` switches automatic compaction off. Default: `normal`.",
	"rocksdb.compression_type": "[Codec](../operate/sizing.md#compression) of the table's files. Existing " +
		"files are converted in the background. Default: `zstd`.",
	"rocksdb.checkpoint.reserve_min_count": "Checkpoints of `replica.trigger-checkpoint` that are " +
		"always kept.",
	"rocksdb.checkpoint.reserve_time_seconds": "Minimum age at which such a checkpoint is removed.",
	"rocksdb.allow_ingest_behind": "Allows [bulk loads](../operate/bulk-load.md) that never replace " +
		"existing records. Deletes then leave tombstones.",
	"rocksdb.write_buffer_size": "Bytes of one memtable of each replica, in place of `store.write_buffer`.",
	"rocksdb.num_levels":        "Levels of a replica's store when it is created.",
	"manual_compact.disabled":   "`true`: no manual compaction starts.",
	"manual_compact.max_concurrent_running_count": "No manual compaction of this table starts on a " +
		"server that runs so many. 0: no limit.",
	"manual_compact.once.trigger_time": "From this Unix time on, each replica that has not finished " +
		"a manual compaction since then runs one.",
	"manual_compact.once.target_level": "Level that receives the result. -1: RocksDB chooses.",
	"manual_compact.once.bottommost_level_compaction": "Whether the last level is rewritten too, " +
		"which removes expired records there.",
	"manual_compact.periodic.trigger_time": "Local times of day for manual compactions, such as " +
		"`3:00,21:00`.",
	"manual_compact.periodic.target_level":                "As for `once`.",
	"manual_compact.periodic.bottommost_level_compaction": "As for `once`.",
	"user_specified_compaction": "JSON rules by which manual compactions delete records or change their " +
		"TTL. Write them with `add_compaction_operation`. They spare Redis collections.",
	"replica_access_controller.allowed_users": "Comma-separated users of the table; see " +
		"[authorization](../operate/authorization.md).",
	"replica_access_controller.ranger_policies": "Accepted for the tools of Apache Pegasus, and ignored.",
	"duplication.master_cluster":                setByDuplication,
	"duplication.master_metas":                  setByDuplication,
	"duplication.master_app_name":               setByDuplication,
	"duplication.follower_app_status":           setByDuplication,
}

func TestTableSettings(t *testing.T) {
	var s Section
	s.Table("setting", "values", "effect")
	rules := catalog.EnvHelp()
	for _, key := range sortedUnion(rules, settings) {
		rule, exists := rules[key]
		if !exists || settings[key] == "" {
			t.Errorf("%s must be both a table setting and described in settings_test.go", key)
		}
		values := Code(rule.Limitation)
		if rule.Limitation == "" {
			values = "text"
		}
		s.Row(Code(key), values, settings[key])
	}
	s.Check(t, "table-settings.md")
}
