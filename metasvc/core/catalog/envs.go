package catalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"pegasus/metasvc/core/backup"
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// envRule says which values an environment takes. Exactly one of the fields that judge a value is set; a rule with none
// takes any string. Sources: spec admin 3 and the recordings of RPC_CM_UPDATE_APP_ENV, from which the hints are copied
// to the letter.
type envRule struct {
	isBool  bool
	width   int              // 32 or 64: an integer of so many bits
	inside  func(int64) bool // further condition of an integer, nil for none
	limit   string           // the words for the condition
	check   func(string) string
	choices string // the list of a rule that takes one of several words
}

func atLeast(min int64) func(int64) bool { return func(v int64) bool { return v >= min } }
func within(lo, hi int64) func(int64) bool {
	return func(v int64) bool { return v >= lo && v <= hi }
}

func oneOf(values ...string) envRule {
	hint := strings.Join(values, " | ")
	return envRule{choices: hint, check: func(v string) string {
		if slices.Contains(values, v) {
			return ""
		}
		return hint
	}}
}

const (
	envWriteBufferSize = "rocksdb.write_buffer_size"
	envNumLevels       = "rocksdb.num_levels"

	minWriteBuffer, maxWriteBuffer = 16 << 20, 512 << 20
)

var envRules = func() map[string]envRule {
	flag := envRule{isBool: true}
	text := envRule{}
	throttle := envRule{check: func(v string) string { _, hint := throttling(v); return hint }}
	level := envRule{width: 64, inside: func(v int64) bool { return v == -1 || v >= 1 }, limit: "-1 or >= 1"}
	bottommost := oneOf("force", "skip")
	return map[string]envRule{
		"default_ttl":                       {width: 32, inside: atLeast(0), limit: ">= 0"},
		"business.info":                     text,
		"redis.notify_keyspace_events":      {check: eventClasses},
		"redis.chunk_above":                 {width: 32, inside: within(4<<10, 64<<20), limit: "in [4096, 67108864]"},
		proto.EnvRedisNumbered:              flag,
		"redis.raw_loads":                   flag,
		proto.EnvLocalReads:                 flag,
		"backup.archive":                    text,
		"replica.deny_client_request":       {check: denyClient},
		"replica.write_throttling":          throttle,
		"replica.write_throttling_by_size":  throttle,
		"replica.read_throttling":           throttle,
		"replica.backup_request_throttling": throttle,
		"replica.read_throttling_by_size":   {check: readSizeThrottling},
		// The bound is compared as an unsigned number there, which lets every negative value in.
		"replica.slow_query_threshold":                {width: 64, inside: func(v int64) bool { return uint64(v) >= 20 }, limit: ">= 20"},
		"replica.rocksdb_iteration_threshold_time_ms": {width: 64, inside: atLeast(0), limit: ">= 0"},
		"replica.rocksdb_block_cache_enabled":         flag,
		"replica.split.validate_partition_hash":       flag,
		"rocksdb.usage_scenario":                      oneOf("bulk_load", "normal", "prefer_write"),
		"rocksdb.compression_type":                    oneOf("none", "snappy", "lz4", "zstd"),
		"rocksdb.checkpoint.reserve_min_count":        {width: 32, inside: atLeast(1), limit: "> 0"},
		"rocksdb.checkpoint.reserve_time_seconds":     {width: 32, inside: atLeast(0), limit: ">= 0"},
		"rocksdb.allow_ingest_behind":                 flag,
		envWriteBufferSize: {width: 64, inside: within(minWriteBuffer, maxWriteBuffer),
			limit: fmt.Sprintf("In range [%d, %d]", minWriteBuffer, maxWriteBuffer)},
		envNumLevels:              {width: 64, inside: within(1, 10), limit: "In range [1, 10]"},
		"manual_compact.disabled": flag,
		"manual_compact.max_concurrent_running_count": {width: 32, inside: atLeast(0), limit: ">= 0"},
		"manual_compact.once.trigger_time": {width: 64, inside: atLeast(0),
			limit: "> 0, timestamp (in seconds) to trigger the once manual compaction"},
		"manual_compact.once.target_level":                    level,
		"manual_compact.once.bottommost_level_compaction":     bottommost,
		"manual_compact.periodic.trigger_time":                text,
		"manual_compact.periodic.target_level":                level,
		"manual_compact.periodic.bottommost_level_compaction": bottommost,
		"user_specified_compaction":                           text,
		"replica_access_controller.allowed_users":             text,
		"replica_access_controller.ranger_policies":           text,
		"duplication.master_cluster":                          text,
		"duplication.master_metas":                            text,
		"duplication.master_app_name":                         text,
		"duplication.follower_app_status":                     text,
	}
}()

// eventClasses checks the letters of Redis' notify-keyspace-events.
func eventClasses(v string) string {
	const letters = "KEAg$lshzxetdnm"
	if strings.Trim(v, letters) == "" {
		return ""
	}
	return "invalid value '" + v + "', should consist of the letters " + letters
}

func denyClient(v string) string {
	f := fields(v, '*', true)
	if len(f) == 2 && slices.Contains([]string{"timeout", "reconfig"}, f[0]) &&
		slices.Contains([]string{"all", "write", "read"}, f[1]) {
		return ""
	}
	return "Invalid deny client args, valid include: timeout*all, timeout*write, timeout*read; reconfig*all, " +
		"reconfig*write, reconfig*read"
}

// validateEnv judges one environment. The hint says what is wrong with it; it is empty for a good one.
func validateEnv(key, value string) (hint string) {
	r, known := envRules[key]
	switch {
	case !known:
		return fmt.Sprintf("app_env '%s' is not supported", key)
	case r.isBool:
		if l := strings.ToLower(value); l != "true" && l != "false" {
			return fmt.Sprintf("invalid value '%s', should be a boolean", value)
		}
	case r.width != 0:
		v, ok := envInt(value, r.width)
		if !ok {
			return fmt.Sprintf("invalid value '%s', should be an %d bits integer", value, r.width)
		}
		if r.inside != nil && !r.inside(v) {
			return fmt.Sprintf("invalid value '%s', should be '%s'", value, r.limit)
		}
	case r.check != nil:
		return r.check(value)
	}
	return ""
}

// validCreateEnvs judges the environments of a new table: only those that RocksDB needs when it opens are looked at,
// everything else is stored as it is (recorded).
func validCreateEnvs(envs map[string]string) bool {
	for _, key := range []string{envWriteBufferSize, envNumLevels} {
		if v, ok := envs[key]; ok && validateEnv(key, v) != "" {
			return false
		}
	}
	return true
}

// createEnvsHint says what is wrong with the environments of a new table for those who ask: a value
// that means nothing, or a key that looks like a slip of the finger. Others that no server knows
// are labels of the users' own.
func createEnvsHint(envs map[string]string) string {
	for _, key := range slices.Sorted(maps.Keys(envs)) {
		if slips(key, proto.EnvRedisLayout) <= 2 && (key != proto.EnvRedisLayout || !proto.ValidRedisLayout(envs[key])) {
			return fmt.Sprintf("app_env '%s=%s' is not supported, did you mean '%s=%s'?", key, envs[key], proto.EnvRedisLayout, nearestLayout(envs[key]))
		}
		if _, known := envRules[key]; known {
			if hint := validateEnv(key, envs[key]); hint != "" {
				return fmt.Sprintf("app_env '%s': %s", key, hint)
			}
			continue
		}
		for _, meant := range slices.Sorted(maps.Keys(envRules)) {
			if slips(key, meant) <= 2 {
				return fmt.Sprintf("app_env '%s' is not supported, did you mean '%s'?", key, meant)
			}
		}
	}
	return ""
}

// nearestLayout returns the Redis layout whose name is closest to value.
func nearestLayout(value string) string {
	return slices.MinFunc([]string{proto.LayoutSlots, proto.LayoutSingle, proto.LayoutSpread}, func(a, b string) int {
		return slips(value, a) - slips(value, b)
	})
}

// slips counts the letters to insert, drop or replace until a is b, in any case of letters.
func slips(a, b string) int {
	a, b = strings.ToLower(a), strings.ToLower(b)
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		left := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := left
			if a[i] != b[j] {
				cost = 1 + min(left, row[j+1], row[j])
			}
			left, row[j+1] = row[j+1], cost
		}
	}
	return row[len(b)]
}

// maxEnvBytes bounds the environments of one request, keys and values together.
const maxEnvBytes = 1 << 20

func envBytes(envs map[string]string) (n int) {
	for k, v := range envs {
		n += len(k) + len(v)
	}
	return n
}

// ChangeEnvs judges keys and values; whether there is such a table, the command does.
func (c *Controller) ChangeEnvs(_ control.Now, r *proto.UpdateAppEnvRequest) (state.Body, state.Result) {
	if r.Op != proto.AppEnvOpClear && slices.Contains(r.Keys, proto.EnvRedisLayout) {
		return control.Refuse(proto.ErrInvalidParameters, "app_env '%s' says where records lie, and is given when a table is created", proto.EnvRedisLayout)
	}
	switch r.Op {
	case proto.AppEnvOpSet:
		if len(r.Keys) == 0 || len(r.Keys) != len(r.Values) {
			return control.Refuse(proto.ErrInvalidParameters, "")
		}
		size := 0
		for i, k := range r.Keys {
			size += len(k) + len(r.Values[i])
			if size > maxEnvBytes {
				return control.Refuse(proto.ErrInvalidParameters, "app envs of more than %d bytes", maxEnvBytes)
			}
			if hint := validateEnv(k, r.Values[i]); hint != "" {
				return control.Refuse(proto.ErrInvalidParameters, "%s", hint)
			}
			if k == proto.EnvLocalReads {
				if err := c.State().RequireEnvs(map[string]string{k: r.Values[i]}); err != nil {
					return control.Refuse(proto.ErrNotImplemented, "%v", err)
				}
			}
			if k == backup.EnvArchive {
				if hint := c.CheckArchiveProvider(r.Values[i]); hint != "" {
					return control.Refuse(proto.ErrInvalidParameters, "%s", hint)
				}
			}
		}
	case proto.AppEnvOpDel:
		if len(r.Keys) == 0 {
			return control.Refuse(proto.ErrInvalidParameters, "")
		}
		if slices.Contains(r.Keys, proto.EnvBatched) && c.State().AppByName(r.AppName).IsCopy() {
			return control.Refuse(proto.ErrInvalidParameters, "%s", reservedHint(proto.EnvBatched))
		}
	case proto.AppEnvOpClear:
		if r.ClearPrefix == nil {
			return control.Refuse(proto.ErrInvalidParameters, "")
		}
	default:
		return control.Refuse(proto.ErrInvalidParameters, "recv a invalid update_app_env request with op = APP_ENV_OP_INVALID")
	}
	return &state.UpdateAppEnv{Request: *r}, state.Result{}
}
