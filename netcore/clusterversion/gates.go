package clusterversion

// Each feature has a gate: the first cluster version at which servers may use it. `make docs`
// copies the comments into the manual, so each has the form "Name gates X. Without it, Y."

// The releases up to Baseline held nothing back.
const (
	// Initial gates stores, logs, replication and leases.
	Initial = v1
	// BackupsAndSplits gates backups, log archives, splits, duplication and tombstones.
	BackupsAndSplits = v2
	// AccessControlAndRedis gates users and grants, encrypted files, bulk loads and Redis keys.
	AccessControlAndRedis = v3
	// ExtendedRedisKeys gates the extended format of Redis keys, UUIDs, resumptions of partitions,
	// comparisons of replicas and duplication guards.
	ExtendedRedisKeys = v4
)

// Replication and connections.
const (
	// HistoryChecksums gates the checksums of a partition's history in logs, stores and replication.
	// Without it, replicas are compared only by position.
	HistoryChecksums = v5
	// LinkProbes gates full-size probes of the links between servers.
	LinkProbes = v6
	// Probation gates the probation of slow servers and links, and standby learners.
	Probation = v6
	// DiskProbation gates the comparison of the servers' disks, and the probation of a slow one.
	// Without it, a slow disk delays writes unless it stalls.
	DiskProbation = v7
	// Detours gates forwarding through a third server around a broken link.
	Detours = v6
	// RelayCancellation gates the cancellation of forwarded requests whose client has disconnected.
	RelayCancellation = v6
	// ClosingNotices gates the notice in which a stopping server names the requests that it has not
	// read. Without it, a write that arrives as the connection closes has an unknown outcome.
	ClosingNotices = v6
	// Receipts gates write IDs and their receipts, by which a repeated write is executed once.
	// Without it, a write or blocking pop that loses its primary has an unknown outcome, a held Redis
	// command gives up after 5 seconds instead of 10, and a shed write that a later write to its key
	// has overtaken gets `ERR_BUSY`.
	Receipts = v6
	// LargeWrites gates mutations that travel in pieces and extend their log segment. Without it,
	// `limits.max_write` also limits Redis writes.
	LargeWrites = v6
	// IPv6Addresses gates IPv6 addresses in `node.advertise` of replica servers.
	IPv6Addresses = v7
	// MetaMembership gates the list of meta servers that clients learn and replica servers store.
	// Without it, restart clients after a change of the meta group, and keep `metas` up to date.
	MetaMembership = v8
	// LocalReads gates the table setting `replica.local_reads`, and the read leases of secondaries.
	LocalReads = v8
)

// Storage and administration.
const (
	// DamagedLogRevival gates the last resort for a partition whose last copy has a damaged log.
	// Without it, a last copy on a lost disk starts only after `log_lost` in its `replica.json` is
	// set to `""`.
	DamagedLogRevival = v6
	// TableReplacement gates `set_layout`, and the atomic exchange of tables that ends it and `merge`.
	// Without it, `merge` blocks writes for about five seconds, and a killed shell leaves them blocked.
	TableReplacement = v6
	// KeyChecks gates the job `check_keys`.
	KeyChecks = v6
	// EndMarks gates the marks that record the end of each log. Without it, a missing or zeroed
	// newest log segment may go unnoticed.
	EndMarks = v7
	// StoreNotes gates the notes of a store's flushes and salvage files. Without it, a short
	// `MANIFEST` or a missing `salvage.mutlog` may go unnoticed.
	StoreNotes = v7
	// SnapshotNotes gates the record of a meta server's newest snapshot. Without it, a missing
	// snapshot may go unnoticed.
	SnapshotNotes = v7
	// FilterPasses gates the passes in which a primary applies `default_ttl` and compaction rules, and
	// Redis strings that `PERSIST` protects from them. Without it, each replica applies both when it
	// compacts, so an expired record may return after a failover.
	FilterPasses = v7
	// AdminRequestIDs gates the request IDs of administrative changes. Without it, a change whose
	// answer is lost has an unknown outcome.
	AdminRequestIDs = v7
	// NodeRemoval gates `remove_node`. Without it, a dead server stays listed in `nodes`.
	NodeRemoval = v8
	// ExpendableReplicas gates the early deletion of replicas on a full disk: those of an expired
	// table, and those that have missed many deletes. Without it, they keep their space for longer.
	ExpendableReplicas = v8
)

// Backups and data movement.
const (
	// ConsistentBackups gates backups that are one moment of a table. Without it, each partition is
	// saved at its own moment.
	ConsistentBackups = v7
	// ContinuousArchives gates archives that continue across splits, merges and layout changes, and
	// the backup that follows a gap. Without it, take a backup after each of those.
	ContinuousArchives = v7
	// OperationConflicts gates the waits of `merge` and `set_layout` for backups and bulk loads,
	// and the checks of commands that a split has overtaken. Without it, a merge makes a running
	// backup fail, and a split must not be started at the same time as a backup or bulk load.
	OperationConflicts = v7
	// BatchedCopies gates the batched writes of `merge` and `set_layout`. Without it, they may not
	// catch up with a busy table, and need the log of all writes during the copy.
	BatchedCopies = v7
	// RecalledOriginals gates the mark with which a table that is recalled as `TABLE_merged` or
	// `TABLE_merging` keeps the grants of `TABLE`. Without it, recall it under another name.
	RecalledOriginals = v8
	// BackedUpUsers gates the restore of users and grants from a backup of the cluster. Without it,
	// repeat `restore --all` after `finalize_upgrade`.
	BackedUpUsers = v8
)

// Redis keys.
const (
	// ChunkedStrings gates Redis strings in chunks. Without it, a string has at most 64 MiB, and each
	// change rewrites it.
	ChunkedStrings = v6
	// ListGaps gates gaps in Redis lists. Without it, `LINSERT` and `LREM` move the shorter side of
	// the list, and an `LREM` of more than 256 scattered elements may move most of it.
	ListGaps = v6
	// StagedKeys gates the atomic replacement of whole Redis keys by `copy_data` and imports, and
	// exact copies of records, as by `import` of a change feed. Without it, clients see a key of more
	// than 1,000 elements or 256 KiB grow, `--no_overwrite` may overwrite a key that a client creates
	// meanwhile, and a string that is copied between tables with the layout `none` hides a
	// collection of its name.
	StagedKeys = v6
	// CheckedNativeWrites gates the checks of native writes against Redis keys.
	CheckedNativeWrites = v6
	// ConflictRepair gates the correction of a Redis key that two clusters have written. Without it,
	// its counts and indexes can stay wrong.
	ConflictRepair = v6
	// BackdatedUpkeep gates the backdating of background writes in duplicated tables; both clusters
	// need it. Without it, an expiry in one cluster can override a later write in the other.
	BackdatedUpkeep = v6
)

// Transactions.
const (
	// Transactions gates the transactions of the Go client, with their messages and records.
	Transactions = v7
	// ExtendedLocks gates the reservations of `Update`, and locks that make reads wait. Without it,
	// `Update` can starve beside other writes, and so can a transaction whose keys keep expiring.
	ExtendedLocks = v8
)

// Redis commands.
const (
	// RedisFunctions gates `FUNCTION`, `FCALL` and `FCALL_RO`.
	RedisFunctions = v6
	// DumpAndRestore gates `DUMP` and `RESTORE`.
	DumpAndRestore = v6
	// ConditionalCommands gates `HGETEX`, `HSETEX`, `MSETEX`, `DELIFEQ`, `XACKDEL` and `XDELEX`.
	ConditionalCommands = v6
	// LCS gates `LCS`.
	LCS = v6
	// TableCommandsInTransactions gates `DBSIZE`, `KEYS`, `SCAN`, `RANDOMKEY` and `FLUSHDB` in Redis
	// transactions.
	TableCommandsInTransactions = v6
	// PortCommandsInScripts gates `INFO`, `PUBSUB` and the other commands in scripts that only the
	// Redis port can answer.
	PortCommandsInScripts = v6
	// NumberedDatabases gates Redis databases outside of `redis.tables`.
	NumberedDatabases = v6
	// ClusterDatabases gates the list of Redis databases in the cluster state. Without it, each
	// server uses its own `redis.tables`.
	ClusterDatabases = v8
	// ClientTracking gates `CLIENT TRACKING`.
	ClientTracking = v6
	// Inquiries gates the Redis commands that ask other servers: `WAITAOF`, `SLOWLOG` outside the slot
	// layout, and `CLIENT KILL`, `MONITOR` and `CONFIG RESETSTAT` in the single layout. Without it,
	// those are refused, and `CLIENT LIST` and `INFO` describe one server.
	Inquiries = v6
	// AnnouncedRedisAddresses gates the reliance on each server's announced Redis address. Without it,
	// a server that announces none is assumed to have the same port offset as the answering one.
	AnnouncedRedisAddresses = v6
	// SpreadLayout gates tables with `redis.layout=spread`, and their commands across hash tags.
	SpreadLayout = v7
	// FurtherLocks gates `FLUSHDB` in scripts, and in the spread layout the undeclared keys of
	// scripts and `SORT`, and commands on the whole table in scripts and transactions.
	FurtherLocks = v8
	// InvalidationBarriers gates the delivery of cache invalidations before a popped element.
	InvalidationBarriers = v7
	// ResumedScans gates `SCAN` cursors that notice a merge or a change of the layout. Without it,
	// restart a `SCAN` after either.
	ResumedScans = v7
	// KeyCounts gates the counting of Redis keys by the partitions. Without it, `DBSIZE` transfers
	// every name, and the count in `INFO` lags above 10,000 keys.
	KeyCounts = v7
	// ClientUnblock gates `CLIENT UNBLOCK` in the single layout.
	ClientUnblock = v7
	// ClusterLatency gates `LATENCY` for all servers in the single layout. Without it, the command
	// describes one server.
	ClusterLatency = v7
)
