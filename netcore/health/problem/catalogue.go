package problem

import (
	"time"

	"pegasus/netcore/proto"
)

const (
	critical = proto.SeverityCritical
	warning  = proto.SeverityWarning
	info     = proto.SeverityInfo
)

// resumeFailover ends the remedies of the problems that a failover would resolve.
const resumeFailover = "If `get_meta_level` shows freezed or lower, run `set_meta_level steady`."

// Partitions.
var (
	PartitionDead = define(Kind{Name: "partition_dead", Severity: critical,
		Meaning: "No member of the partition can serve it.",
		Remedy:  "Bring back a server that held the partition. `ddd_diagnose` lists them and the last resorts."})
	PartitionStarting = define(Kind{Name: "partition_starting", Severity: warning,
		Meaning: "The partition has not had a primary yet: its table is being created or restored.",
		Remedy:  "Wait. If the entry stays, check that enough servers are alive, and see `jobs`."})
	PartitionUnreadable = define(Kind{Name: "partition_unreadable", Severity: critical,
		Meaning: "The partition has no working primary.",
		Remedy:  "A secondary takes over within seconds. " + resumeFailover})
	PartitionUnwritable = define(Kind{Name: "partition_unwritable", Severity: critical,
		Meaning: "The partition has too few working members to commit a write, or one has a full disk.",
		Remedy:  "Resolve the server and disk problems in this list, or add servers."})
	PartitionUnderReplicated = define(Kind{Name: "partition_under_replicated", Severity: warning,
		Meaning: "The partition serves with fewer replicas than its table asks for.",
		Remedy:  "Resolve the server and disk problems in this list, or wait until the replicas are copied."})
	ReadsFailing = define(Kind{Name: "reads_failing", Severity: critical,
		Meaning: "The partition has a primary, but repeated test reads by the meta leader got no answer.",
		Remedy:  "Unless the primary is listed as overloaded, check its disks and its network. Restart it if it hangs. " + resumeFailover})
	WritesStalled = define(Kind{Name: "writes_stalled", Severity: critical, Reporter: Primary,
		Meaning: "The primary has pending writes and has committed none for 15 seconds.",
		Remedy:  "Check the disks and the network of the partition's members. Restart a member that hangs. " + resumeFailover})
	TransactionsInDoubt = define(Kind{Name: "transactions_in_doubt", Severity: warning, Reporter: Primary,
		Meaning: "Transactions have waited 10 seconds for another partition. Their keys may be locked until it takes writes again.",
		Remedy:  "Solve the problem of the partition that the entry names. The transactions then end by themselves."})
	LockContention = define(Kind{Name: "lock_contention", Severity: warning, Reporter: Primary,
		Meaning: "For 20 seconds, requests have waited more than 100 ms on average for the locks of transactions.",
		Remedy:  "Unless transactions are in doubt, spread the transactions of the busiest hash keys over more keys, or run fewer at a time."})
)

// Servers.
var (
	NoReplicaServers = define(Kind{Name: "no_replica_servers", Severity: warning,
		Meaning: "The cluster has no replica server, so no table can be created.",
		Remedy:  "Start the replica servers. If they are running, see their logs: they must reach the meta servers and have the same cluster name."})
	ServerDead = define(Kind{Name: "server_dead", Severity: warning,
		Meaning: "A replica server has stopped responding to the meta leader.",
		Remedy:  "Start it. If it is gone for good, run `remove_node`, or `decommission` if that is refused."})
	ServerOutOfService = define(Kind{Name: "server_out_of_service", Severity: info,
		Meaning: "An operator has drained or is decommissioning a replica server.",
		Remedy:  "See `jobs`. `return_node` puts the server back into service."})
	ServerUnresponsive = define(Kind{Name: "server_unresponsive", Severity: warning,
		Meaning: "A replica server still counts as alive, but is disconnected or sends no status reports.",
		Remedy:  "Check that it is running and reachable. If it hangs, collect a `support_bundle` and restart it."})
	ServerOnProbation = define(Kind{Name: "server_on_probation", Severity: warning,
		Meaning: "A replica server has a slow disk, or most of its peers find it slow or unstable. It has no primaries, and writes do not wait for it.",
		Remedy:  "Check the server's network, disk and load. It is readmitted by itself once it has been sound for a while."})
	LinkDegraded = define(Kind{Name: "link_degraded", Severity: warning,
		Meaning: "The link between two replica servers is slow, unstable or broken.",
		Remedy:  "Check the path between the servers: cables, firewalls and the MTU."})
	MetaLinkBroken = define(Kind{Name: "meta_link_broken", Severity: warning,
		Meaning: "A replica server serves and reaches its peers, but not the meta leader, so it gets no changes of tables or rights.",
		Remedy:  "Check the path from the server to the meta leader: firewalls and the MTU."})
	LookupFailing = define(Kind{Name: "lookup_failing", Severity: warning,
		Meaning: "A server cannot look up a host name. It uses the name's last known addresses, if it has any.",
		Remedy:  "Check the name servers in the host's `/etc/resolv.conf`, and the record of the name."})
	SettingsDiffer = define(Kind{Name: "settings_differ", Severity: warning,
		Meaning: "Servers have different values for a setting on which they must agree.",
		Remedy:  "Correct the setting in the configuration files of the servers that the entry names, and restart them in turn."})
	ClockSkew = define(Kind{Name: "clock_skew", Severity: warning,
		Meaning: "A server's wall clock differs from the cluster time by more than a second. The server uses the cluster time.",
		Remedy:  "Correct the clock and check NTP on that host, before most clocks are wrong."})
	ClockUnconfirmed = define(Kind{Name: "clock_unconfirmed", Severity: warning, Grace: 10 * time.Second,
		Meaning: "No majority of the clocks has agreed since the cluster started. Nothing is deleted by age, and no scheduled backup starts.",
		Remedy:  "Start the servers that are down, and synchronise the clocks."})
	ClockJumped = define(Kind{Name: "clock_jumped", Severity: warning,
		Meaning: "Most clocks jumped together, and the cluster follows them. Deletion of older backups and dropped tables waits.",
		Remedy:  "If the new time is wrong, correct the clocks before the time in the entry."})
	ClusterFrozen = define(Kind{Name: "cluster_frozen", Severity: warning,
		Meaning: "Too few replica servers are alive, so no data is copied or moved and no table is created. Failover continues.",
		Remedy:  "Start the servers that are down. If they are gone for good, lower `meta.live_percentage` or `cluster.min_live_nodes`."})
	IncompatibleServer = define(Kind{Name: "incompatible_server", Severity: warning,
		Meaning: "A replica server was refused because its release, or that of the meta servers, is too old.",
		Remedy:  "Install the release that the entry names."})
	UpgradeNotFinalized = define(Kind{Name: "upgrade_not_finalized", Severity: info,
		Meaning: "The cluster uses only the formats from before the upgrade, so that it can be downgraded.",
		Remedy:  "Upgrade all servers, and run `finalize_upgrade` when you no longer need the way back."})
	NoMetaLeader = define(Kind{Name: "no_meta_leader", Severity: critical,
		Meaning: "The meta servers have no leader. Reads and writes continue, but failover does not.",
		Remedy:  "Start the meta servers that are down. If a majority is running, check their disks and network."})
	MetaUnavailable = define(Kind{Name: "meta_unavailable", Severity: warning,
		Meaning: "A member of the meta group is unreachable, behind or empty.",
		Remedy:  "Start it if it is down; otherwise check its log, disk and network."})
)

// Ports of replica servers. The server of an entry has made the attempt, and its subject is the
// address that failed.
var (
	ForwardingFailing = define(Kind{Name: "forwarding_failing", Severity: critical,
		Meaning: "A server's Redis port cannot forward commands to another running server, or cannot look up the primaries. " +
			"Commands for the keys on that server fail.",
		Remedy: "Let the server connect to the address in the entry: open that port in the firewalls, or correct the certificate or login."})
	RedisPortUnreachable = define(Kind{Name: "redis_port_unreachable", Severity: warning,
		Meaning: "A running server's Redis port cannot be reached from another replica server, so clients may not reach it either.",
		Remedy:  "Open the port in the firewalls, for clients and for the other replica servers, or correct the certificate."})
	CopyPortUnreachable = define(Kind{Name: "copy_port_unreachable", Severity: warning,
		Meaning: "A running server's copy port cannot be used by another replica server, so lost replicas cannot be rebuilt from it.",
		Remedy: "Set a fixed port in `replication.transfer_listen`, and open it in the firewalls between all replica servers. " +
			"If the entry names a certificate or login, correct that."})
)

// Load of replica servers.
var (
	Overloaded = define(Kind{Name: "overloaded", Severity: warning,
		Meaning: "For several seconds, requests on a replica server have waited long or been shed. The entry names the table that causes it.",
		Remedy: "Find the costly requests with `slow_log`, and hot keys with `detect_hotkey`. Limit the table with `set_app_envs` " +
			"(`replica.read_throttling`, `replica.write_throttling`), or spread its load: `split` it, or add servers and `rebalance`."})
	LoopStalled = define(Kind{Name: "loop_stalled", Severity: info,
		Meaning: "In the last minute, the event loops of a replica server have stalled for half a second or more, or one has lost a large share " +
			"of its time to short stalls. That delayed all of their requests. The entry divides the time by cause.",
		Remedy: "`slow_log` lists the stalls. For run_queue, lock, throttled or paused, give the server its own processors, without a CPU limit. " +
			"For cpu, look at the named table's requests. For gc, give the server more memory. For disk, check the disks and turn off swap."})
	MemoryExhausted = define(Kind{Name: "memory_exhausted", Severity: warning,
		Meaning: "For several seconds, requests on a replica server have waited or been refused because a part of its memory budget is used up.",
		Remedy: "Look at the table or user that the entry names, which is refused first. `CLIENT LIST` and the server's page `/clients` show the memory of each client. " +
			"Otherwise raise `limits.max_memory` (for replies, `limits.max_replies`), or add servers and `rebalance`."})
)

// Disks of replica servers and meta servers.
var (
	DiskStalled = define(Kind{Name: "disk_stalled", Severity: critical,
		Meaning: "A write to the disk has not completed for seconds.",
		Remedy:  "Check the device and the kernel log. The server rejoins by itself when the disk responds."})
	DiskSlow = define(Kind{Name: "disk_slow", Severity: warning,
		Meaning: "Writes to the log of a replica server take much longer than on most other servers.",
		Remedy:  "Check the device, its I/O limits and other processes that use it. The server is readmitted by itself when the disk is fast again."})
	DiskFull = define(Kind{Name: "disk_full", Severity: critical,
		Meaning: "The disk has too little free space, and the server rejects writes. Deletes may use the reserve.",
		Remedy: "Delete unrelated files from the disk, or enlarge it. On a replica server you can also delete records, " +
			"or run `drop TABLE --reserve_seconds 1`; `app_stat -u` shows the largest tables. Writes resume by themselves."})
	DiskFailed = define(Kind{Name: "disk_failed", Severity: critical,
		Meaning: "The disk returns I/O errors or is missing.",
		Remedy: "Remount or replace the disk, and restart the server. A replica server with a new disk also needs `add_disk` with the old tag, " +
			"or, if the lost disk held its log, `pegasus-replica --disk-gone DIR` before the start."})
)

// Data integrity.
var (
	Corruption = define(Kind{Name: "corruption", Severity: critical, Reporter: Member,
		Meaning: "A file of a replica fails its checksum and has not been repaired yet.",
		Remedy:  "The replica is rebuilt from an intact member. If the entry stays, bring the other members back, or see data_lost if that is listed."})
	CorruptionRepaired = define(Kind{Name: "corruption_repaired", Severity: info, Expiry: 24 * time.Hour,
		Meaning: "A corrupt or divergent replica was rebuilt within the last day.",
		Remedy:  "Check the disk and the memory of the server."})
	ReplicaMismatch = define(Kind{Name: "replica_mismatch", Severity: critical, Reporter: Primary,
		Meaning: "The members of a partition hold different records at the same decree.",
		Remedy:  "A minority is rebuilt automatically. Otherwise rewrite the named keys and run `check_replicas`."})
	DataLost = define(Kind{Name: "data_lost", Severity: critical,
		Meaning: "A key range is unreadable on every member of a partition.",
		Remedy: "Replace the table: stop its writers, `create` a new table, and run `copy_data --skip_unreadable`. " +
			"If there is a backup, `restore` it and add the lost keys with `copy_data --no_overwrite`; " +
			"records that were deleted since the backup return too, unless you filter the copy. " +
			"Then `drop` the damaged table and `rename` the new table."})
	ScrubOverdue = define(Kind{Name: "scrub_overdue", Severity: warning,
		Meaning: "A replica has not been scrubbed within the configured period.",
		Remedy:  "Raise the scrub rate or lengthen the scrub period."})
	ReplicaQuarantined = define(Kind{Name: "replica_quarantined", Severity: warning,
		Meaning: "A replica directory was set aside because it may hold data that the cluster lacks.",
		Remedy:  "Read reason.txt in the directory, and delete the directory when its data is not needed."})
)

// Identity.
var (
	UnknownReplicas = define(Kind{Name: "unknown_replicas", Severity: warning,
		Meaning: "A server holds replicas that the meta servers do not know.",
		Remedy:  "Run `recover` to serve them (docs/operate/machines.md has the steps), or `discard_unknown_table` to give them up."})
	ForeignServer = define(Kind{Name: "foreign_server", Severity: warning,
		Meaning: "A server with data of another cluster was refused.",
		Remedy:  "Correct its list of meta servers or its data directories."})
	ClonedServer = define(Kind{Name: "cloned_server", Severity: warning,
		Meaning: "A server with the node ID of another running server was refused.",
		Remedy:  "Stop the copy, or start it with empty data directories."})
	ServerRolledBack = define(Kind{Name: "server_rolled_back", Severity: info, Expiry: 24 * time.Hour,
		Meaning: "A server started with older data than it had acknowledged, within the last day.",
		Remedy:  "Its replicas catch up from other members. Find out why its disks went back in time."})
	UndecidedWrites = define(Kind{Name: "undecided_writes", Severity: info, Expiry: 24 * time.Hour,
		Meaning: "A server that returned after an outage had writes that its partition lacks, and saved them, within the last day.",
		Remedy: "If another server was restored from a snapshot, they may have been acknowledged: read them with `mlog_dump`. " +
			"Otherwise they were never acknowledged. Then delete `reps/*.undecided`."})
)

// Duplications, backups and jobs.
var (
	DuplicationFailing = define(Kind{Name: "duplication_failing", Severity: warning, Grace: 15 * time.Second,
		Meaning: "Writes cannot be delivered to the remote cluster.",
		Remedy:  "Check that the remote cluster is reachable and accepts writes. `query_dup TABLE -d` has details."})
	DuplicationLagging = define(Kind{Name: "duplication_lagging", Severity: warning, Grace: 15 * time.Second,
		Meaning: "The remote cluster is more than a minute behind.",
		Remedy:  "Check the link and the load of the remote cluster. `query_dup TABLE -d` has details."})
	BackupFailing = define(Kind{Name: "backup_failing", Severity: warning,
		Meaning: "The latest backup of a policy failed, or a backup that is due cannot begin.",
		Remedy:  "Check the backup provider. `ls_backup_policy` and `ls_backups` have details."})
	BackupTableMissing = define(Kind{Name: "backup_table_missing", Severity: info,
		Meaning: "A backup policy names a table that no longer exists.",
		Remedy:  "Recall or restore the table, or remove it with `modify_backup_policy`."})
	ArchiveFailing = define(Kind{Name: "archive_failing", Severity: warning, Grace: 30 * time.Second, Reporter: Primary,
		Meaning: "Writes to a partition are not being archived, so it cannot be restored to the present.",
		Remedy:  "Check the backup provider and the logs of the replica servers."})
	ArchiveGap = define(Kind{Name: "archive_gap", Severity: warning,
		Meaning: "The archive of a table continues none of its backups, so new moments cannot be restored.",
		Remedy:  "A backup starts by itself. If the entry stays, see `ls_backups`, and run `backup` with the provider of the archive."})
	FutureTimestamps = define(Kind{Name: "future_timestamps", Severity: warning, Reporter: Primary,
		Meaning: "Writes to a partition get timestamps in the future, because clocks were wrong. " +
			"Until that time they are not duplicated, and no later moment can be restored.",
		Remedy: "If `health` shows that the clocks are right, wait until the time that the entry names, or copy the table: " +
			"`create` a new one, stop the writers, run `copy_data`, and `rename` both."})
	JobStuck = define(Kind{Name: "job_stuck", Severity: warning, Grace: 2 * time.Minute,
		Meaning: "A job is waiting for something and makes no progress.",
		Remedy:  "Remove the cause that the entry names, or cancel the job. `jobs` has details."})
)

// Security.
var (
	CertificateExpiring = define(Kind{Name: "certificate_expiring", Severity: info,
		Meaning: "A certificate expires within 30 days.",
		Remedy:  "Replace the certificate file. Servers reload it without a restart."})
	CertificateExpiryImminent = define(Kind{Name: "certificate_expiry_imminent", Severity: warning,
		Meaning: "A certificate expires within 7 days.",
		Remedy:  "Replace the certificate file now. Servers reload it without a restart."})
	CertificateExpired = define(Kind{Name: "certificate_expired", Severity: critical,
		Meaning: "A certificate has expired, and new TLS connections fail.",
		Remedy:  "Replace the certificate file. Servers reload it without a restart."})
	CertificateRejected = define(Kind{Name: "certificate_rejected", Severity: warning,
		Meaning: "Changed TLS files are unusable. The server keeps the previous ones until it restarts.",
		Remedy:  "Correct the files before the server restarts."})
	DefaultGrantOpen = define(Kind{Name: "default_grant_open", Severity: info,
		Meaning: "The default grant gives every user access to every table.",
		Remedy:  "Grant each user the rights it needs, then revoke the default grant. `grants` lists both."})
	ClusterExposed = define(Kind{Name: "cluster_exposed", Severity: info,
		Meaning: "Other machines can reach the servers, and TLS or authentication is not required.",
		Remedy:  "Require TLS and authentication, or restrict access to the network."})
	InsecureConnections = define(Kind{Name: "insecure_connections", Severity: info, Grace: 30 * time.Second,
		Meaning: "A server has connections without TLS or a login while these are optional.",
		Remedy:  "Update the clients that `health` lists before requiring TLS and logins."})
	DataUnencrypted = define(Kind{Name: "data_unencrypted", Severity: info,
		Meaning: "Encryption at rest is on, and some older data is not encrypted yet.",
		Remedy:  "Wait: the server encrypts it in the background."})
	RangerFailing = define(Kind{Name: "ranger_failing", Severity: info,
		Meaning: "Policies cannot be fetched from Apache Ranger. The last ones stay in force.",
		Remedy:  "Check the Ranger service and the `ranger` settings of the meta servers."})
	RangerUnsupported = define(Kind{Name: "ranger_unsupported", Severity: info,
		Meaning: "Policies of Apache Ranger use features that cannot be evaluated, so they deny access.",
		Remedy:  "Rewrite the named policies without these features."})
	AuditFailing = define(Kind{Name: "audit_failing", Severity: warning,
		Meaning: "Records cannot be written to the audit log.",
		Remedy:  "Check the disk and the permissions of the audit log."})
)
