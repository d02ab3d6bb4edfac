package conf_test

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// arrows says what the packages of a folder may import from this module. The longest matching folder counts, "..." at the
// end of a target means everything below it. A package may always import what the leaves offer and its own subfolders are
// no exception: they have to be named.
var arrows = map[string][]string{
	"netcore":            {"netcore/..."},
	"netcore/proto":      {"netcore/largebuf", "netcore/invariant"},
	"netcore/invariant":  {},
	"netcore/testenv":    {},
	"netcore/timelimit":  {},
	"netcore/holdpoint":  {},
	"netcore/ring":       {},
	"netcore/plantedbug": {},
	"netcore/pemfile":    {"netcore/textfile"},
	"netcore/varint":     {},
	"netcore/largebuf":   {},

	"netcore/proto/golden":                {"netcore/proto/golden/..."},
	"engine/format/bulkload/bulkloadtest": {},
	"netcore/resolver":                    {}, // clients have it too
	"netcore/testenv/simnet":              {"netcore/resolver"},
	"netcore/tlsconn":                     {"netcore/resolver", "netcore/internal/insecure", "netcore/clustertime/timesource"}, // clients have it too
	"netcore/health/problem":              {"netcore/health/problem", "netcore/proto", "netcore/clustertime"},
	"netcore/health/statename":            {"netcore/proto"},
	"netcore/clusterversion":              {"netcore/proto"},
	"netcore/clustertime":                 {"netcore/proto"},
	"netcore/health/clockhealth":          {"netcore/clustertime", "netcore/metric/export", "netcore/health/problem", "netcore/proto"},
	"netcore/health/redact":               {},
	"netcore/health/linkhealth":           {"netcore/proto", "netcore/health/silence"},
	"netcore/health/tcpinfo":              {}, // clients have it too
	"netcore/disk/atomicfile":             {}, // clients have it too
	"netcore/clustertime/timesource":      {}, // clients have it too
	"netcore/health/silence":              {}, // clients have it too
	"netcore/health/stall":                {},
	"netcore/health/diskspeed":            {"netcore/proto"},
	"netcore/internal/insecure":           {},
	"engine/extsort":                      {}, // clients have it too
	"engine/format/recordpipe":            {}, // clients have it too
	"netcore/access":                      {"netcore/proto"},
	"netcore/access/audit":                {"netcore/access", "netcore/proto", "netcore/clustertime/timesource"},
	"netcore/login":                       {"netcore/access", "netcore/proto", "netcore/tlsconn", "netcore/internal/insecure", "netcore/login/saslprep", "netcore/clustertime/timesource"}, // clients have it too
	"netcore/login/saslprep":              {},
	"netcore/login/kerberos/krb5conf":     {},
	"netcore/login/kerberos/replay":       {"netcore/proto"},

	// Of the libraries for Kerberos clients have none.
	"netcore/login/kerberos":              {"netcore/access", "netcore/login/kerberos/krb5conf", "netcore/login", "netcore/proto", "netcore/login/kerberos/replay", "netcore/clustertime/timesource"},
	"netcore/login/kerberos/kerberostest": {"netcore/testenv/heldport", "netcore/testenv"},

	"consensus":           {"netcore/proto", "netcore/invariant"},
	"consensus/driver":    {"consensus", "netcore/proto", "netcore/invariant"},
	"consensus/cut":       {"netcore/proto"},
	"consensus/localread": {"netcore/proto"},
	"consensus/split":     {"consensus", "netcore/proto"},
	"consensus/mutlog":    {"netcore/proto", "netcore/invariant", "netcore/disk", "netcore/disk/atomicfile"},

	"engine": {"engine/...", "netcore/proto", "netcore/invariant"},

	"shard":                 {"shard/...", "consensus/...", "engine/...", "netcore/...", "engine/geoindex"},
	"shard/pegasus-replica": {"shard/...", "consensus/...", "engine/...", "netcore/...", "conf", "conf/authconfig", "conf/daemon/...", "conf/package/hostcheck", "conf/providers", "conf/version"},

	// The rooms of a replica server. shard puts them together; none imports shard or a row below
	// its own.
	"engine/receipt":                         {"engine", "netcore/proto"},
	"engine/watch":                           {"netcore/proto"},
	"engine/transaction":                     {"engine", "engine/redis/keystore", "engine/rrdb", "netcore/proto", "netcore/resp", "netcore/txnwire"},
	"netcore/txnwire":                        {"netcore/proto"}, // clients have it too
	"consensus/txn":                          {"netcore/proto"},
	"engine/keycache":                        {"engine"},
	"engine/rrdb":                            {"netcore/txnwire", "engine/keycache", "engine/watch", "netcore/resp", "engine", "netcore/proto", "netcore/invariant", "netcore/clusterversion"},
	"netcore/resp":                           {},
	"engine/redis/keystore":                  {"engine/keycache", "engine/watch", "engine", "engine/rrdb", "netcore/resp", "netcore/proto", "netcore/clusterversion"},
	"engine/redis":                           {"netcore/largebuf", "engine/watch", "netcore/timelimit", "engine/redis/rdb", "engine/redis/keystore", "engine/geoindex", "engine/redis/script", "netcore/resp", "engine/rrdb", "engine", "netcore/proto", "netcore/clusterversion"},
	"engine/redis/script":                    {"netcore/resp"},
	"engine/redis/rdb":                       {"engine/redis/keystore"},
	"shard/internal/request/tableenv":        {"netcore/proto", "netcore/resp", "engine/rrdb", "engine"},
	"shard/internal/copies/transfer":         {"netcore/disk", "netcore/lane", "netcore/proto"},
	"shard/internal/storage/datadir":         {"consensus/mutlog", "engine", "engine/encryption", "netcore/disk", "netcore/proto", "netcore/clustertime", "netcore/clusterversion"},
	"shard/internal/request/apply":           {"shard/internal/storage/datadir", "consensus", "engine", "netcore/proto"},
	"shard/internal/request/logwriter":       {"consensus/mutlog", "netcore/lane", "netcore/invariant"},
	"shard/internal/network/transport":       {"consensus", "netcore/clusterversion", "netcore/health/linkhealth", "netcore/peer", "netcore/proto", "netcore/loop/timer"},
	"shard/internal/storage/watchdog":        {"shard/internal/storage/datadir", "netcore/disk", "netcore/proto", "netcore/health/stall", "netcore/health/diskspeed"},
	"shard/internal/observability/readiness": {},
	"shard/internal/observability/portcheck": {"shard/internal/observability/readiness", "clientlib/route", "netcore/health/problem", "netcore/proto"},
	"shard/internal/redis/sentinel":          {"shard/internal/observability/readiness", "netcore/proto", "netcore/resp"},
	"shard/internal/observability/hotkey":    {"engine", "netcore/proto"},
	"shard/internal/observability/meter":     {"netcore/metric", "netcore/proto"},
	"shard/internal/observability/slowlog":   {"netcore/txnwire", "netcore/resp", "shard/internal/observability/meter", "shard/internal/storage/datadir", "engine", "netcore/proto"},
	"shard/internal/observability/loopstall": {"netcore/clustertime", "netcore/health/problem", "netcore/loop/lag", "netcore/metric/export", "netcore/proto"},
	"shard/internal/limits/membudget":        {"shard/internal/limits/fairshare", "netcore/loop", "netcore/proto"},
	"shard/internal/request/session": {"shard/internal/limits/fairshare", "netcore/largebuf",
		"shard/internal/limits/membudget", "shard/internal/observability/meter", "shard/internal/observability/slowlog", "netcore/access", "netcore/httpfront", "netcore/login", "netcore/loop", "netcore/proto",
	},
	"shard/internal/request/auth":          {"engine", "engine/rrdb", "engine/transaction", "engine/redis", "engine/redis/keystore", "shard/internal/storage/datadir", "shard/internal/request/session", "engine/encryption", "netcore/..."},
	"shard/internal/limits/fairshare":      {"netcore/ring"},
	"shard/internal/limits/turnqueue":      {"shard/internal/limits/fairshare", "shard/internal/limits/membudget", "shard/internal/request/session", "netcore/proto"},
	"shard/internal/request/readlane":      {"shard/internal/limits/membudget", "shard/internal/limits/fairshare", "netcore/lane", "netcore/proto", "shard/internal/limits/tokenbucket"},
	"shard/internal/request/secondaryread": {"consensus", "consensus/localread", "consensus/txn", "engine", "netcore/proto"},
	"shard/internal/request/lookup":        {"netcore/largebuf", "shard/internal/limits/fairshare", "shard/internal/request/readlane", "shard/internal/observability/slowlog", "engine", "engine/redis/keystore", "engine/rowcache", "netcore/proto"},
	"shard/internal/observability/monitor": {"shard/internal/limits/fairshare", "shard/internal/limits/overload", "shard/internal/network/transport", "shard/internal/limits/membudget", "shard/internal/storage/datadir", "shard/internal/observability/hotkey", "shard/internal/observability/meter", "shard/internal/observability/loopstall", "shard/internal/request/secondaryread", "consensus/mutlog", "engine/...", "netcore/..."},

	"shard/internal/redis/crosstag": {
		"shard/internal/limits/fairshare", "consensus/txn", "engine", "engine/keycache", "engine/redis", "engine/redis/keystore", "engine/rrdb", "netcore/clusterversion", "netcore/proto", "netcore/resp",
		"netcore/timelimit",
	},
	"shard/internal/request/transactions": {
		"shard/internal/limits/fairshare", "shard/internal/redis/crosstag",
		"consensus/split", "consensus/txn", "engine", "engine/redis", "engine/redis/keystore", "engine/rrdb", "engine/transaction",
		"netcore/clusterversion", "netcore/lane", "netcore/largebuf", "netcore/loop", "netcore/proto", "netcore/txnwire",
		"shard/internal/limits/membudget",
		"shard/internal/network/relay", "shard/internal/network/routes", "shard/internal/observability/meter",
		"shard/internal/request/session", "shard/internal/request/writepath",
	},
	"shard/internal/request/receiptstore": {"shard/internal/storage/datadir", "consensus", "engine", "engine/encryption", "engine/receipt", "netcore/disk", "netcore/proto"},

	"shard/internal/storage/recovery": {"shard/internal/request/receiptstore", "shard/internal/request/apply", "shard/internal/storage/datadir", "consensus", "consensus/driver", "consensus/mutlog", "engine", "engine/rocks", "engine/encryption", "netcore/disk", "netcore/loop", "netcore/proto"},

	"engine/redis/redistest": {"netcore/resp", "netcore/testenv"},

	"shard/internal/network/relay": {"shard/internal/limits/fairshare", "netcore/largebuf", "engine/rrdb", "clientlib/route", "shard/internal/request/session", "netcore/access", "netcore/login", "netcore/loop", "netcore/peer", "netcore/proto"},
	"shard/internal/copies/catchup": {
		"shard/internal/storage/datadir", "shard/internal/request/receiptstore", "shard/internal/copies/transfer", "consensus", "consensus/mutlog", "engine", "netcore/invariant", "netcore/proto",
	},
	"shard/internal/request/writepath":  {"netcore/largebuf", "engine/watch", "engine/receipt", "shard/internal/limits/fairshare", "shard/internal/limits/membudget", "netcore/loop", "netcore/clusterversion", "engine/redis", "engine/redis/keystore", "engine/rrdb", "shard/internal/request/session", "shard/internal/request/readlane", "engine", "engine/rocks", "netcore/invariant", "netcore/proto"},
	"shard/internal/network/metalink":   {"netcore/disk/atomicfile", "netcore/lane", "netcore/health/loadreport", "netcore/loop", "netcore/proto", "netcore/loop/timer", "netcore/clusterversion", "netcore/clustertime", "netcore/health/silence"},
	"shard/internal/storage/compaction": {"shard/internal/request/tableenv", "engine", "netcore/clustertime", "netcore/lane", "netcore/proto"},
	"shard/internal/storage/filterpass": {"shard/internal/request/readlane", "engine", "engine/redis", "engine/rrdb", "netcore/proto"},

	"shard/admin": {
		"shard/internal/request/auth", "shard/internal/storage/compaction", "shard/internal/storage/datadir", "shard/internal/observability/slowlog", "shard/internal/observability/hotkey", "shard/internal/network/metalink", "shard/internal/observability/meter", "shard/internal/observability/monitor", "shard/internal/observability/loopstall", "shard/internal/request/session",
		"shard/internal/copies/transfer", "shard/internal/observability/readiness", "shard/internal/request/receiptstore", "shard/redisserver", "netcore/...",
	},

	// shard/internal/copies/backup sends checkpoints away and brings them back; shard/internal/copies/archive does so with logs.
	"shard/internal/copies/backup":  {"shard/internal/storage/datadir", "consensus/cut", "consensus/mutlog", "consensus/txn", "engine/...", "netcore/..."},
	"shard/internal/copies/archive": {"shard/internal/copies/backup", "shard/internal/storage/datadir", "consensus", "consensus/mutlog", "engine/...", "netcore/..."},

	// What clients of Redis ask for goes to where it is served, as requests of other clients do.
	"shard/internal/network/routes": {"clientlib/route", "netcore/proto"},
	"shard/redisserver": {"shard/internal/limits/fairshare", "netcore/largebuf",
		"netcore/timelimit", "engine/redis", "engine/redis/keystore", "netcore/resp", "shard/internal/limits/membudget", "shard/internal/redis/databases", "shard/internal/network/routes", "shard/internal/redis/blocking", "shard/internal/redis/pubsub", "engine/geoindex",
		"shard/internal/redis/inspect", "shard/internal/redis/order", "shard/internal/observability/loopstall", "shard/internal/redis/tracking", "shard/internal/observability/readiness", "shard/internal/redis/sentinel", "netcore/clusterversion", "clientlib/route", "engine", "netcore/access", "netcore/proto",
	},
	"shard/internal/redis/databases":      {},
	"shard/internal/redis/order":          {"engine/redis/keystore"},
	"shard/internal/limits/tokenbucket":   {},
	"shard/internal/redis/blocking":       {},
	"shard/internal/redis/inspect":        {"engine/redis", "engine/redis/keystore", "shard/internal/limits/membudget", "shard/internal/observability/slowlog", "shard/internal/observability/loopstall"},
	"shard/internal/redis/pubsub":         {"shard/internal/redis/databases", "shard/internal/redis/inspect", "engine/redis", "netcore/access", "netcore/proto", "shard/internal/limits/fairshare", "shard/internal/limits/membudget"},
	"shard/internal/redis/tracking":       {"clientlib/route", "netcore/access", "netcore/proto", "shard/internal/limits/membudget", "shard/internal/redis/databases", "shard/internal/network/routes"},
	"shard/internal/network/identity":     {"netcore/resolver", "shard/internal/storage/datadir", "netcore/clusterversion", "netcore/proto"},
	"shard/internal/observability/health": {"consensus/txn", "shard/internal/observability/meter", "shard/internal/observability/monitor", "shard/internal/observability/readiness", "shard/internal/request/secondaryread", "shard/internal/storage/recovery", "engine", "netcore/..."},
	"shard/internal/limits/overload":      {"netcore/health/problem", "netcore/proto"},
	"shard/internal/storage/encrypt":      {"shard/internal/storage/datadir", "engine", "netcore/health/problem", "netcore/metric/export", "netcore/proto"},
	"shard/internal/redis/redisport": {
		"clientlib/admin", "shard/internal/network/identity", "shard/internal/redis/databases",
		"shard/internal/request/auth", "shard/internal/redis/blocking", "shard/internal/copies/duplicate", "shard/internal/limits/fairshare", "shard/internal/limits/membudget",
		"shard/internal/observability/health", "shard/internal/redis/inspect", "shard/internal/redis/pubsub", "shard/internal/observability/readiness", "shard/internal/redis/sentinel", "shard/internal/redis/tracking",
		"shard/internal/network/relay", "shard/internal/network/routes", "shard/internal/request/session", "shard/internal/network/transport", "shard/internal/request/writepath", "shard/redisserver", "engine/...", "netcore/...",
	},
	"shard/internal/redis/reaper":      {"shard/internal/request/readlane", "engine/...", "netcore/clustertime", "netcore/proto"},
	"shard/internal/storage/migration": {"shard/internal/storage/datadir", "shard/internal/storage/recovery", "consensus", "consensus/mutlog", "engine", "engine/rocks", "netcore/disk", "netcore/proto"},
	"shard/internal/storage/offline":   {"shard/internal/storage/datadir", "shard/internal/storage/recovery", "consensus", "consensus/driver", "engine/rocks", "netcore/health/problem", "netcore/proto"},
	"shard/internal/copies/changefeed": {"shard/internal/copies/duplicate", "shard/internal/request/session", "consensus/mutlog", "engine", "netcore/proto"},

	// shard/internal/copies/duplicate makes a replica server a client of other clusters.
	"shard/internal/copies/duplicate": {"engine/rrdb", "clientlib", "consensus/mutlog", "engine", "netcore/proto", "netcore/clustertime", "netcore/clusterversion", "engine/redis/keystore"},

	// shard/internal/copies/bulkload makes it a client of its own cluster.
	"shard/internal/copies/bulkload": {"engine/format/...", "engine/objstore", "shard/internal/copies/backup", "shard/internal/storage/datadir", "clientlib", "engine", "engine/redis/keystore", "engine/rocks", "engine/rrdb", "netcore/..."},

	// shard/bulkfiles makes the files that shard/internal/copies/bulkload fetches; it is a tool, and knows no
	// server.
	"shard/bulkfiles": {"engine/extsort", "engine/format/...", "engine/objstore", "engine", "engine/rocks", "netcore/..."},

	// The tests inside shard use the fixture, so it must not import shard.
	"shard/nodetest":         {"shard", "shard/nodetest/fixture", "shard/internal/storage/datadir", "consensus/...", "engine/...", "netcore/..."},
	"shard/nodetest/fixture": {"shard/internal/storage/datadir", "consensus/split", "engine", "netcore/..."},

	// The simulators run all that is pure, of servers, metas and clients: one partition, a cluster,
	// and clusters that duplicate to each other.
	"shard/sim/walk": {"consensus/...", "netcore/health/stall", "netcore/disk", "netcore/proto"},
	"shard/sim":      {"consensus/...", "netcore/...", "engine", "engine/mem", "engine/receipt", "metasvc/core", "metasvc/core/backup", "metasvc/core/duplication", "metasvc/state", "clientlib/route", "metasvc/core/versiongate", "metasvc/core/probation", "shard/internal/request/secondaryread"},
	"shard/sim/simcluster": {
		"shard", "shard/internal/copies/duplicate", "shard/internal/copies/transfer", "shard/internal/storage/datadir", "metasvc", "metasvc/core", "clientlib", "clientlib/admin",
		"clientlib/shelltest", "consensus", "consensus/mutlog", "engine", "engine/mem", "engine/rocks", "engine/rrdb", "engine/redis/keystore", "netcore/...",
	},
	"clientlib/e2e/internal/simulated": {"clientlib/...", "conf/onebox", "conf/testcluster", "metasvc", "shard", "shard/sim/simcluster", "netcore/proto", "netcore/testenv/..."},
	"clientlib/e2e/internal/site":      {"clientlib", "clientlib/admin", "conf", "conf/onebox", "conf/testcluster/...", "netcore/resp", "netcore/testenv", "netcore/testenv/childprocess"},
	"shard/sim/serversim":              {"shard", "shard/sim/simcluster", "shard/internal/request/secondaryread", "clientlib", "clientlib/admin", "engine/redis", "engine/redis/keystore", "netcore/..."},
	"shard/sim/txnsim":                 {"shard/sim", "consensus/txn", "netcore/proto", "netcore/testenv/serial"},
	"shard/sim/dupsim": {
		"shard/sim", "shard/internal/copies/duplicate", "engine/rrdb", "consensus", "metasvc/core", "metasvc/core/duplication", "engine", "netcore/clustertime", "netcore/proto", "netcore/invariant",
		"engine/redis", "engine/redis/keystore", "shard/internal/redis/reaper", "shard/internal/request/readlane", "netcore/clusterversion", "netcore/resp",
	},

	"metasvc":                       {"metasvc/...", "netcore/..."},
	"metasvc/core":                  {"metasvc/core/...", "netcore/access", "netcore/clusterversion", "netcore/health/loadreport", "netcore/proto", "netcore/invariant", "metasvc/internal/balance", "metasvc/state", "metasvc/internal/replicacheck"},
	"metasvc/internal/replicacheck": {"netcore/health/integrity", "netcore/proto"},
	"netcore/health/integrity":      {"netcore/proto"},
	"shard/internal/storage/scrub":  {"engine/rocks", "engine", "netcore/clustertime", "netcore/disk", "netcore/health/integrity", "netcore/lane", "netcore/health/problem", "netcore/proto"},
	"metasvc/core/control":          {"metasvc/internal/balance", "metasvc/state", "netcore/clustertime", "netcore/health/loadreport", "netcore/proto"},
	"metasvc/core/acl":              {"metasvc/core/control", "metasvc/state", "netcore/proto", "netcore/access"},
	"metasvc/core/catalog":          {"netcore/clusterversion", "metasvc/core/control", "metasvc/state", "metasvc/state/conflict", "netcore/proto", "metasvc/core/backup"},
	"metasvc/core/identity":         {"metasvc/core/control", "metasvc/state", "netcore/proto", "metasvc/core/versiongate"},
	"metasvc/core/probation":        {"metasvc/core/control", "netcore/health/diskspeed", "netcore/proto"},
	"metasvc/core/recovery":         {"metasvc/core/control", "metasvc/state", "netcore/proto", "metasvc/core/identity"},
	"metasvc/core/rebalance":        {"metasvc/core/control", "metasvc/state", "netcore/proto", "metasvc/internal/balance"},
	"metasvc/core/maintenance":      {"metasvc/core/control", "metasvc/state", "netcore/proto", "metasvc/core/rebalance"},
	"metasvc/core/routing":          {"metasvc/core/control", "metasvc/state", "netcore/proto"},
	"metasvc/core/inspect":          {"metasvc/core/...", "metasvc/state", "netcore/clusterversion", "netcore/proto"},
	"metasvc/core/backup":           {"metasvc/core/control", "metasvc/state", "metasvc/state/conflict", "netcore/proto", "netcore/access", "netcore/clusterversion"},
	"metasvc/core/bulkload":         {"metasvc/core/control", "metasvc/state", "metasvc/state/conflict", "netcore/proto"},
	"metasvc/core/duplication":      {"metasvc/core/control", "metasvc/state", "netcore/proto"},
	"metasvc/core/versiongate":      {"metasvc/core/control", "metasvc/state", "netcore/proto", "netcore/clusterversion"},
	"metasvc/core/split":            {"metasvc/core/control", "metasvc/state", "netcore/proto"},
	"metasvc/internal/backupio":     {"engine/encryption", "engine/format/...", "engine/objstore", "metasvc/core/...", "metasvc/state", "netcore/..."},
	"metasvc/internal/server":       {"engine/encryption", "engine/objstore", "metasvc/internal/probe", "metasvc/core/...", "metasvc/state", "metasvc/internal/journal", "netcore/...", "metasvc/internal/backupio", "metasvc/internal/records", "metasvc/internal/replicacheck"},
	"metasvc/internal/monitor":      {"metasvc/core/...", "metasvc/state", "metasvc/internal/journal", "netcore/...", "metasvc/console", "metasvc/internal/server", "metasvc/internal/history"},
	"metasvc/internal/history":      {"metasvc/console", "netcore/metric", "netcore/proto"},
	"metasvc/internal/admincmd":     {"metasvc/core/...", "metasvc/state", "metasvc/internal/journal", "netcore/...", "metasvc/internal/backupio", "metasvc/internal/monitor", "metasvc/internal/server"},
	"metasvc/internal/httpapi":      {"metasvc/core/...", "metasvc/state", "metasvc/internal/journal", "netcore/...", "metasvc/console", "metasvc/internal/admincmd", "metasvc/internal/monitor", "metasvc/internal/server", "metasvc/internal/records", "metasvc/internal/history", "engine/redis/keystore"},
	"metasvc/internal/records":      {"metasvc/console", "metasvc/internal/replicacheck", "engine", "engine/redis/keystore", "netcore/access", "netcore/login", "netcore/proto", "netcore/resp"},
	"metasvc/state":                 {"metasvc/state/conflict", "netcore/access", "netcore/health/redact", "netcore/health/statename", "netcore/proto", "netcore/invariant", "netcore/clusterversion"},
	"metasvc/state/conflict":        {},
	"metasvc/internal/balance":      {},
	"metasvc/internal/handover":     {},
	"metasvc/internal/journal":      {"metasvc/internal/handover", "netcore/..."},
	"metasvc/pegasus-meta":          {"engine/encryption", "metasvc/...", "netcore/...", "conf", "conf/authconfig", "conf/daemon/...", "conf/package/hostcheck", "conf/providers", "conf/version"},

	"clientlib":             {"netcore/resolver", "netcore/largebuf", "netcore/txnwire", "clientlib/...", "netcore/access", "netcore/clusterversion", "netcore/login", "netcore/login/saslprep", "netcore/proto", "netcore/invariant", "netcore/tlsconn", "netcore/internal/insecure", "netcore/textfile", "netcore/health/tcpinfo", "netcore/disk/atomicfile", "netcore/clustertime/timesource", "netcore/health/silence"},
	"clientlib/otelpegasus": {"clientlib", "netcore/proto"},
	"clientlib/e2e":         {"clientlib/...", "conf/onebox", "conf/testcluster", "engine/format/bulkload", "engine/objstore", "engine/redis/redistest", "netcore/resp", "netcore/testenv"},
	"clientlib/released":    {"clientlib/...", "netcore/proto", "conf/onebox"},
	"clientlib/clienttest":  {"engine", "engine/transaction", "netcore/txnwire", "engine/mem", "engine/receipt", "netcore/clusterversion", "engine/rrdb", "netcore/access", "netcore/login", "netcore/proto"},
	"clientlib/geo":         {"clientlib", "engine/geoindex", "netcore/proto"},
	"engine/format":         {"netcore/disk", "engine", "engine/encryption", "engine/format/...", "engine/objstore", "netcore/proto", "netcore/clusterversion"},
	"engine/mem":            {"engine", "netcore/proto", "netcore/invariant", "netcore/disk/atomicfile"},
	"engine/objstore":       {"netcore/resolver", "netcore/testenv/childprocess", "netcore/testenv/heldport", "netcore/testenv", "netcore/disk/atomicfile", "netcore/clustertime/timesource"},
	"engine/encryption":     {"netcore/resolver", "netcore/login/kerberos/krb5conf", "netcore/disk"},
	"clientlib/rediskey":    {"clientlib", "engine/redis/keystore"},
	"clientlib/route":       {"netcore/proto", "netcore/invariant", "netcore/health/silence"},
	"clientlib/support":     {"clientlib", "clientlib/admin", "netcore/proto", "netcore/health/redact"},
	"clientlib/notation":    {"netcore/proto"},
	// Who writes keys of Redis finds their hash keys as the servers do.
	"clientlib/internal/wholekey":   {"clientlib", "engine", "engine/extsort", "engine/redis/keystore", "engine/rrdb", "netcore/resp", "netcore/proto"},
	"clientlib/internal/redisconn":  {"netcore/resolver", "clientlib", "clientlib/internal/waits", "clientlib/internal/wholekey", "netcore/resp"},
	"clientlib/internal/waits":      {},
	"clientlib/internal/toredis":    {"clientlib", "clientlib/internal/redisconn", "clientlib/internal/wholekey", "engine/redis/rdb", "engine/redis/keystore", "netcore/resp", "netcore/proto"},
	"clientlib/internal/redischeck": {"clientlib/internal/redisconn", "clientlib/internal/wholekey", "engine", "engine/redis", "engine/redis/keystore", "netcore/resp", "netcore/proto"},
	"clientlib/internal/fromredis":  {"clientlib", "clientlib/internal/redisconn", "clientlib/internal/wholekey", "engine/redis/rdb", "engine/redis/keystore", "netcore/resp", "engine", "netcore/proto"},
	"clientlib/transfer":            {"clientlib", "clientlib/...", "engine/redis/keystore", "netcore/proto", "netcore/disk/atomicfile"},
	// Servers have it too.
	"engine/geoindex": {"netcore/proto"},
	// Files of records know no cluster.
	"clientlib/tabular":                 {"clientlib/notation", "clientlib/tabular/...", "netcore/textfile"},
	"clientlib/internal/shell":          {"netcore/resolver", "clientlib/...", "engine/format/recordpipe", "netcore/proto", "netcore/invariant", "netcore/health/statename", "netcore/textfile", "netcore/units", "netcore/disk/atomicfile"},
	"clientlib/internal/redisrecords":   {"clientlib", "clientlib/internal/wholekey", "engine", "engine/redis/keystore", "engine/rrdb", "netcore/resp", "netcore/proto"},
	"clientlib/internal/shell/filecmd":  {"engine/redis/keystore", "clientlib/...", "engine/format/recordpipe", "netcore/proto", "netcore/textfile", "netcore/disk/atomicfile"},
	"clientlib/internal/shell/datacmd":  {"netcore/units", "engine/redis/keystore", "clientlib/...", "netcore/proto", "netcore/resp", "netcore/invariant", "netcore/textfile", "netcore/disk/atomicfile"},
	"clientlib/internal/shell/rediscmd": {"engine/redis", "engine/redis/keystore", "clientlib/...", "engine/redis/rdb", "netcore/proto", "netcore/resp", "netcore/textfile", "netcore/disk/atomicfile"},
	"clientlib/internal/shell/tablecmd": {"clientlib/...", "engine", "engine/redis/keystore", "netcore/proto"},
	"clientlib/pegasus-shell":           {"clientlib/...", "engine/objstore", "netcore/proto", "netcore/invariant", "conf", "conf/providers", "conf/version"},

	"conf":                  {"netcore/textfile", "netcore/units", "conf/internal/machine"},
	"netcore/units":         {},
	"netcore/textfile":      {},
	"conf/internal/machine": {},
	"conf/reference":        {"netcore/testenv"},
	"conf/version":          {},
	"conf/daemon":           {"conf", "conf/authconfig", "conf/daemon/hangup", "netcore/health/diagnose", "netcore/lane"},
	"conf/providers":        {"conf", "engine/objstore", "netcore/clustertime/timesource"},
	"conf/authconfig":       {"conf", "netcore/access", "netcore/access/audit", "netcore/login/...", "netcore/tlsconn", "netcore/clustertime/timesource"},
	"conf/onebox":           {"conf/onebox/portlock", "conf", "netcore/textfile", "clientlib", "clientlib/admin", "netcore/access", "netcore/proto", "netcore/tlsconn", "netcore/disk/atomicfile"},
	"conf/onebox/apache":    {"clientlib", "netcore/proto"},
	"conf/testcluster":      {"netcore/holdpoint", "netcore/timelimit", "conf/onebox", "clientlib", "netcore/clustertime", "netcore/proto", "netcore/testenv", "netcore/testenv/heldport", "netcore/disk/atomicfile", "netcore/textfile"},
	"conf/pegasus-onebox":   {"conf", "conf/onebox", "conf/version"},

	"conf/package/hostcheck":  {"conf/internal/machine", "netcore/resolver"},
	"conf/testcluster/netlab": {"conf/testcluster", "conf/onebox", "netcore/testenv", "netcore/testenv/childprocess"},

	"perf":          {"perf/...", "clientlib/...", "netcore/proto", "netcore/invariant", "netcore/resp", "netcore/testenv/childprocess", "netcore/testenv/heldport"},
	"perf/chart":    {},
	"perf/counts":   {},
	"perf/scenario": {"perf/...", "netcore/loop/lag", "netcore/resp", "clientlib/...", "netcore/proto", "netcore/invariant", "conf/...", "netcore/testenv/childprocess"},
}

// forAll are small packages at the bottom of the import graph, which every package may use.
var forAll = []string{"netcore/pemfile", "netcore/plantedbug", "netcore/varint"}

// forTests are for tests, and for their own subfolders: no program may contain them.
// One may use another.
var forTests = []string{"clientlib/e2e", "netcore/metric/metrictest", "netcore/proto/golden", "engine/format/bulkload/bulkloadtest", "netcore/tlsconn/securetest", "netcore/login/kerberos/kerberostest", "netcore/testenv/heldport", "netcore/testenv", "engine/objstore/seaweed", "engine/redis/redistest", "engine/internal/enginetest", "engine/rocks/rockstest", "clientlib/tabular/tabulartest", "conf/reference", "conf/testcluster", "shard/nodetest", "shard/sim", "clientlib/shelltest"}

// pure packages are state machines that a simulator runs: what would let the world in stays out.
var pure = []string{"metasvc/internal/history", "engine/receipt", "shard/internal/limits/overload", "shard/internal/observability/readiness", "shard/internal/redis/order", "shard/internal/redis/sentinel", "metasvc/internal/handover", "netcore/clusterversion", "metasvc/core/versiongate", "netcore/health/problem/assess", "netcore/health/integrity", "metasvc/internal/replicacheck", "consensus", "consensus/cut", "consensus/localread", "consensus/txn", "consensus/driver", "consensus/split", "metasvc/core", "metasvc/core/control", "metasvc/core/backup", "metasvc/core/bulkload", "metasvc/core/duplication", "metasvc/core/split", "metasvc/core/acl", "metasvc/core/catalog", "metasvc/core/identity", "metasvc/core/recovery", "metasvc/core/probation", "metasvc/core/rebalance", "metasvc/core/maintenance", "metasvc/core/routing", "metasvc/core/inspect", "metasvc/state", "metasvc/state/conflict", "metasvc/internal/balance", "netcore/invariant", "netcore/plantedbug", "netcore/varint", "netcore/health/stall", "netcore/health/diskspeed", "netcore/health/linkhealth", "netcore/health/silence", "clientlib/route"}

var impure = []string{"C", "context", "math/rand", "math/rand/v2", "net", "os", "os/exec", "sync", "sync/atomic", "syscall", "testing"}

const module = "pegasus"

type listed struct {
	ImportPath string
	Imports    []string
	CgoFiles   []string
	Standard   bool
}

func root(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func list(t *testing.T, args ...string) []listed {
	t.Helper()
	cmd := exec.Command("go", append([]string{"list", "-json=ImportPath,Imports,CgoFiles,Standard"}, args...)...)
	cmd.Dir = root(t)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list %s: %v\n%s", strings.Join(args, " "), err, stderr.String())
	}
	var all []listed
	for d := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p listed
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
}

// inside cuts the module's name off an import path; ok is false for packages of others.
func inside(path string) (string, bool) { return strings.CutPrefix(path, module+"/") }

func ruleFor(folder string) ([]string, bool) {
	for {
		if rule, ok := arrows[folder]; ok {
			return rule, true
		}
		cut := strings.LastIndexByte(folder, '/')
		if cut < 0 {
			return nil, false
		}
		folder = folder[:cut]
	}
}

func within(folder, tree string) bool { return folder == tree || strings.HasPrefix(folder, tree+"/") }

func isForTests(folder string) bool {
	return slices.ContainsFunc(forTests, func(f string) bool { return within(folder, f) })
}

func permitted(rule []string, target string) bool {
	if slices.Contains(forAll, target) {
		return true
	}
	for _, r := range rule {
		if tree, all := strings.CutSuffix(r, "/..."); all && within(target, tree) || r == target ||
			r == "netcore/proto" && within(target, "netcore/health/problem") { // the catalogue extends the protocol
			return true
		}
	}
	return false
}

func TestImportArrows(t *testing.T) {
	packages := list(t, "./...")
	if len(packages) < 10 {
		t.Fatalf("go list found %d packages only", len(packages))
	}
	for _, p := range packages {
		folder, ok := inside(p.ImportPath)
		if !ok {
			t.Errorf("%s lies at the top", p.ImportPath)
			continue
		}
		rule, ok := ruleFor(folder)
		if !ok {
			t.Errorf("%s has no place in the layout", folder)
			continue
		}
		for _, i := range p.Imports {
			if target, ok := inside(i); ok {
				if !permitted(rule, target) {
					t.Errorf("%s imports %s; it may import %v", folder, target, rule)
				}
				startsServers := within(folder, "perf") && (target == "netcore/testenv/heldport" || target == "netcore/testenv/childprocess")
				for _, f := range forTests {
					if within(target, f) && !within(folder, f) && !isForTests(folder) && !startsServers {
						t.Errorf("%s imports %s, which is for tests", folder, target)
					}
				}
			}
			if within(i, "github.com/bytedance/sonic") && folder != "netcore/jsonanswer" {
				t.Errorf("%s imports sonic; use netcore/jsonanswer", folder)
			}
			if slices.Contains(pure, folder) && slices.Contains(impure, i) {
				t.Errorf("%s is pure and imports %q", folder, i)
			}
		}
		if len(p.CgoFiles) > 0 && folder != "engine/rocks" {
			t.Errorf("%s uses cgo; only engine/rocks may", folder)
		}
	}
}

func TestRulesCanFail(t *testing.T) {
	for _, c := range []struct{ from, to string }{
		{"netcore/loop", "engine"}, {"netcore/proto", "netcore/loop"}, {"consensus", "netcore/disk"}, {"engine/rocks", "consensus"},
		{"shard", "conf"}, {"metasvc/core", "netcore/loop"}, {"metasvc/state", "metasvc/core"}, {"clientlib", "netcore/loop"}, {"engine/rrdb", "metasvc"}, {"shard/internal/storage/datadir", "shard"}, {"conf", "netcore/proto"},
	} {
		if rule, ok := ruleFor(c.from); !ok || permitted(rule, c.to) {
			t.Errorf("%s may import %s", c.from, c.to)
		}
	}
	if rule, ok := ruleFor("shard/pegasus-replica"); !ok || !permitted(rule, "conf") {
		t.Error("a main may not import conf")
	}
}

func TestClientIsStandalone(t *testing.T) {
	for _, p := range list(t, "-deps", "./clientlib") {
		if folder, ok := inside(p.ImportPath); !ok && !p.Standard {
			t.Errorf("clientlib depends on %s", p.ImportPath)
		} else if ok && !permitted(arrows["clientlib"], folder) {
			t.Errorf("clientlib depends on %s", folder)
		}
	}
}

func TestTopLevel(t *testing.T) {
	folders := []string{"netcore", "shard", "engine", "consensus", "metasvc", "clientlib", "conf", "perf"}
	files := []string{"go.mod", "go.sum", "Makefile", "README.md", "LICENSE"}
	built := []string{"bin", "vendor"}
	entries, err := os.ReadDir(root(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		name := e.Name()
		legal := strings.HasPrefix(name, ".") || filepath.Ext(name) == ".test" || filepath.Ext(name) == ".prof"
		if e.IsDir() {
			legal = legal || slices.Contains(folders, name) || slices.Contains(built, name)
		} else {
			legal = legal || slices.Contains(files, name)
		}
		if !legal {
			t.Errorf("%s has no place at the top level", name)
		}
	}
}
