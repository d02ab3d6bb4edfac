package proto

// Code is an RPC of the Pegasus wire. The zero value is a name that is not registered.
type Code uint8

// The data RPCs (spec rrdb 2), and those of this system for commands of Redis. Writes come first,
// so that a range check tells them apart.
const (
	CodeUnknown Code = iota

	CodePut
	CodeMultiPut
	CodeRemove
	CodeMultiRemove
	CodeIncr
	CodeCheckAndSet
	CodeCheckAndMutate
	CodeRedisWrite
	CodeDuplicate
	CodeBulkLoad
	CodeGet
	CodeTTL
	CodeMultiGet
	CodeBatchGet
	CodeSortkeyCount
	CodeRedisRead
	CodeGetScanner
	CodeScan
	CodeClearScanner

	// The RPCs of the meta server and of the replica server's admin plane (spec admin 1), and the internal ones of
	// Apache Pegasus, which foreigners may name and which must therefore be known.
	CodeAddNewDisk
	CodeReplicaBulkLoad
	CodeCallRawMessage
	CodeCallRawSessionDisconnect
	CodeClearColdBackup
	CodeCLICall
	CodeCMAddBackupPolicy
	CodeCMAddDuplication
	CodeCMClearBulkLoad
	CodeCMClusterInfo
	CodeCMConfigSync
	CodeCMControlBulkLoad
	CodeCMControlMeta
	CodeCMControlPartitionSplit
	CodeCMCreateApp
	CodeCMDDDDiagnose
	CodeCMDropApp
	CodeCMDuplicationSync
	CodeCMGetAtomicIdempotent
	CodeCMGetMaxReplicaCount
	CodeCMListApps
	CodeCMListDuplication
	CodeCMListNodes
	CodeCMModifyBackupPolicy
	CodeCMModifyDuplication
	CodeCMNotifyStopSplit
	CodeCMProposeBalancer
	CodeCMQueryBackupPolicy
	CodeCMQueryBackupStatus
	CodeCMQueryBulkLoadStatus
	CodeCMQueryChildState
	CodeCMQueryDuplication
	CodeCMQueryManualCompactStatus
	CodeCMQueryPartitionConfigByIndex
	CodeCMQueryPartitionSplit
	CodeCMQueryRestoreStatus
	CodeCMRecallApp
	CodeCMRegisterChildReplica
	CodeCMRenameApp
	CodeCMReportRestoreStatus
	CodeCMSetAtomicIdempotent
	CodeCMSetMaxReplicaCount
	CodeCMStartBackupApp
	CodeCMStartBulkLoad
	CodeCMStartManualCompact
	CodeCMStartPartitionSplit
	CodeCMStartRecovery
	CodeCMStartRestore
	CodeCMUpdateAppEnv
	CodeCMUpdatePartitionConfiguration
	CodeColdBackup
	CodeConfigProposal
	CodeDetectHotkey
	CodeFDFailureDetectorPing
	CodeGroupBulkLoad
	CodeGroupCheck
	CodeHTTPService
	CodeLearn
	CodeLearnAddLearner
	CodeLearnCompletionNotify
	CodeMasterConfig
	CodeNegotiation
	CodeNFSCopy
	CodeNFSGetFileSize
	CodePrepare
	CodeQueryAppInfo
	CodeQueryDiskInfo
	CodeQueryLastCheckpointInfo
	CodeQueryPNDecree
	CodeQueryReplicaInfo
	CodeRemoveReplica
	CodeReplicaDiskMigrate
	CodeSplitNotifyCatchUp
	CodeSplitUpdateChildPartitionCount

	// These are this system's own.
	CodeChanges
	CodeRedisWait
	CodeRedisPubSub
	// CodeCancel says that no client waits for the earlier request of the connection with the same
	// sequence number. It has no reply.
	CodeCancel
	CodeRedisTrack
	// CodeTransaction is a write over any hash keys of a table, and CodeTransactionRead one that
	// only reads. The servers exchange CodeTransactionStep to carry them out.
	CodeTransaction
	CodeTransactionRead
	CodeTransactionStep

	codeCount
)

// codes has for each RPC its registered name and what a caller must be allowed to do.
var codes = [codeCount]struct {
	name string
	need Need
}{
	CodePut:                            {"RPC_RRDB_RRDB_PUT", OnTable(RightWrite)},
	CodeMultiPut:                       {"RPC_RRDB_RRDB_MULTI_PUT", OnTable(RightWrite)},
	CodeRemove:                         {"RPC_RRDB_RRDB_REMOVE", OnTable(RightWrite)},
	CodeMultiRemove:                    {"RPC_RRDB_RRDB_MULTI_REMOVE", OnTable(RightWrite)},
	CodeIncr:                           {"RPC_RRDB_RRDB_INCR", OnTable(RightWrite)},
	CodeCheckAndSet:                    {"RPC_RRDB_RRDB_CHECK_AND_SET", OnTable(RightWrite)},
	CodeCheckAndMutate:                 {"RPC_RRDB_RRDB_CHECK_AND_MUTATE", OnTable(RightWrite)},
	CodeRedisWrite:                     {"RPC_PEGASUS_REDIS_WRITE", OnTable(RightWrite)},
	CodeDuplicate:                      {"RPC_RRDB_RRDB_DUPLICATE", OnTable(RightWrite)},
	CodeBulkLoad:                       {"RPC_RRDB_RRDB_BULK_LOAD", OnTable(RightWrite)},
	CodeGet:                            {"RPC_RRDB_RRDB_GET", OnTable(RightRead)},
	CodeTTL:                            {"RPC_RRDB_RRDB_TTL", OnTable(RightRead)},
	CodeMultiGet:                       {"RPC_RRDB_RRDB_MULTI_GET", OnTable(RightRead)},
	CodeBatchGet:                       {"RPC_RRDB_RRDB_BATCH_GET", OnTable(RightRead)},
	CodeSortkeyCount:                   {"RPC_RRDB_RRDB_SORTKEY_COUNT", OnTable(RightRead)},
	CodeRedisRead:                      {"RPC_PEGASUS_REDIS_READ", OnTable(RightRead)},
	CodeGetScanner:                     {"RPC_RRDB_RRDB_GET_SCANNER", OnTable(RightRead)},
	CodeScan:                           {"RPC_RRDB_RRDB_SCAN", OnTable(RightRead)},
	CodeClearScanner:                   {"RPC_RRDB_RRDB_CLEAR_SCANNER", OnTable(RightRead)},
	CodeAddNewDisk:                     {"RPC_ADD_NEW_DISK", OnCluster(RightControl)},
	CodeReplicaBulkLoad:                {"RPC_BULK_LOAD", NeedMember},
	CodeCallRawMessage:                 {"RPC_CALL_RAW_MESSAGE", NeedNothing},
	CodeCallRawSessionDisconnect:       {"RPC_CALL_RAW_SESSION_DISCONNECT", NeedNothing},
	CodeClearColdBackup:                {"RPC_CLEAR_COLD_BACKUP", NeedMember},
	CodeCLICall:                        {"RPC_CLI_CLI_CALL", OnCluster(RightControl)},
	CodeCMAddBackupPolicy:              {"RPC_CM_ADD_BACKUP_POLICY", OnDatabase(RightControl)},
	CodeCMAddDuplication:               {"RPC_CM_ADD_DUPLICATION", OnDatabase(RightControl)},
	CodeCMClearBulkLoad:                {"RPC_CM_CLEAR_BULK_LOAD", OnDatabase(RightControl)},
	CodeCMClusterInfo:                  {"RPC_CM_CLUSTER_INFO", OnCluster(RightSettings)},
	CodeCMConfigSync:                   {"RPC_CM_CONFIG_SYNC", NeedMember},
	CodeCMControlBulkLoad:              {"RPC_CM_CONTROL_BULK_LOAD", OnDatabase(RightControl)},
	CodeCMControlMeta:                  {"RPC_CM_CONTROL_META", OnCluster(RightControl)},
	CodeCMControlPartitionSplit:        {"RPC_CM_CONTROL_PARTITION_SPLIT", OnDatabase(RightControl)},
	CodeCMCreateApp:                    {"RPC_CM_CREATE_APP", OnDatabase(RightCreate)},
	CodeCMDDDDiagnose:                  {"RPC_CM_DDD_DIAGNOSE", OnDatabase(RightList)},
	CodeCMDropApp:                      {"RPC_CM_DROP_APP", OnDatabase(RightDrop)},
	CodeCMDuplicationSync:              {"RPC_CM_DUPLICATION_SYNC", NeedMember},
	CodeCMGetAtomicIdempotent:          {"RPC_CM_GET_ATOMIC_IDEMPOTENT", OnDatabase(RightSettings)},
	CodeCMGetMaxReplicaCount:           {"RPC_CM_GET_MAX_REPLICA_COUNT", OnDatabase(RightSettings)},
	CodeCMListApps:                     {"RPC_CM_LIST_APPS", OnDatabase(RightList)},
	CodeCMListDuplication:              {"RPC_CM_LIST_DUPLICATION", OnDatabase(RightSettings)},
	CodeCMListNodes:                    {"RPC_CM_LIST_NODES", OnCluster(RightSettings)},
	CodeCMModifyBackupPolicy:           {"RPC_CM_MODIFY_BACKUP_POLICY", OnDatabase(RightControl)},
	CodeCMModifyDuplication:            {"RPC_CM_MODIFY_DUPLICATION", OnDatabase(RightControl)},
	CodeCMNotifyStopSplit:              {"RPC_CM_NOTIFY_STOP_SPLIT", NeedMember},
	CodeCMProposeBalancer:              {"RPC_CM_PROPOSE_BALANCER", OnDatabase(RightControl)},
	CodeCMQueryBackupPolicy:            {"RPC_CM_QUERY_BACKUP_POLICY", OnDatabase(RightSettings)},
	CodeCMQueryBackupStatus:            {"RPC_CM_QUERY_BACKUP_STATUS", OnDatabase(RightSettings)},
	CodeCMQueryBulkLoadStatus:          {"RPC_CM_QUERY_BULK_LOAD_STATUS", OnDatabase(RightSettings)},
	CodeCMQueryChildState:              {"RPC_CM_QUERY_CHILD_STATE", NeedMember},
	CodeCMQueryDuplication:             {"RPC_CM_QUERY_DUPLICATION", OnDatabase(RightSettings)},
	CodeCMQueryManualCompactStatus:     {"RPC_CM_QUERY_MANUAL_COMPACT_STATUS", OnDatabase(RightSettings)},
	CodeCMQueryPartitionConfigByIndex:  {"RPC_CM_QUERY_PARTITION_CONFIG_BY_INDEX", NeedLogin},
	CodeCMQueryPartitionSplit:          {"RPC_CM_QUERY_PARTITION_SPLIT", OnDatabase(RightSettings)},
	CodeCMQueryRestoreStatus:           {"RPC_CM_QUERY_RESTORE_STATUS", OnDatabase(RightSettings)},
	CodeCMRecallApp:                    {"RPC_CM_RECALL_APP", OnDatabase(RightDrop)},
	CodeCMRegisterChildReplica:         {"RPC_CM_REGISTER_CHILD_REPLICA", NeedMember},
	CodeCMRenameApp:                    {"RPC_CM_RENAME_APP", OnDatabase(RightControl)},
	CodeCMReportRestoreStatus:          {"RPC_CM_REPORT_RESTORE_STATUS", NeedMember},
	CodeCMSetAtomicIdempotent:          {"RPC_CM_SET_ATOMIC_IDEMPOTENT", OnDatabase(RightControl)},
	CodeCMSetMaxReplicaCount:           {"RPC_CM_SET_MAX_REPLICA_COUNT", OnDatabase(RightControl)},
	CodeCMStartBackupApp:               {"RPC_CM_START_BACKUP_APP", OnDatabase(RightControl)},
	CodeCMStartBulkLoad:                {"RPC_CM_START_BULK_LOAD", OnDatabase(RightControl)},
	CodeCMStartManualCompact:           {"RPC_CM_START_MANUAL_COMPACT", OnDatabase(RightControl)},
	CodeCMStartPartitionSplit:          {"RPC_CM_START_PARTITION_SPLIT", OnDatabase(RightControl)},
	CodeCMStartRecovery:                {"RPC_CM_START_RECOVERY", OnCluster(RightControl)},
	CodeCMStartRestore:                 {"RPC_CM_START_RESTORE", OnDatabase(RightControl)},
	CodeCMUpdateAppEnv:                 {"RPC_CM_UPDATE_APP_ENV", OnDatabase(RightControl)},
	CodeCMUpdatePartitionConfiguration: {"RPC_CM_UPDATE_PARTITION_CONFIGURATION", NeedMember},
	CodeColdBackup:                     {"RPC_COLD_BACKUP", NeedMember},
	CodeConfigProposal:                 {"RPC_CONFIG_PROPOSAL", NeedMember},
	CodeDetectHotkey:                   {"RPC_DETECT_HOTKEY", OnCluster(RightControl)},
	CodeFDFailureDetectorPing:          {"RPC_FD_FAILURE_DETECTOR_PING", NeedMember},
	CodeGroupBulkLoad:                  {"RPC_GROUP_BULK_LOAD", NeedMember},
	CodeGroupCheck:                     {"RPC_GROUP_CHECK", NeedMember},
	CodeHTTPService:                    {"RPC_HTTP_SERVICE", OnCluster(RightControl)},
	CodeLearn:                          {"RPC_LEARN", NeedMember},
	CodeLearnAddLearner:                {"RPC_LEARN_ADD_LEARNER", NeedMember},
	CodeLearnCompletionNotify:          {"RPC_LEARN_COMPLETION_NOTIFY", NeedMember},
	CodeMasterConfig:                   {"RPC_MASTER_CONFIG", NeedMember},
	CodeNegotiation:                    {"RPC_NEGOTIATION", NeedNothing},
	CodeNFSCopy:                        {"RPC_NFS_COPY", NeedMember},
	CodeNFSGetFileSize:                 {"RPC_NFS_GET_FILE_SIZE", NeedMember},
	CodePrepare:                        {"RPC_PREPARE", NeedMember},
	CodeQueryAppInfo:                   {"RPC_QUERY_APP_INFO", OnCluster(RightSettings)},
	CodeQueryDiskInfo:                  {"RPC_QUERY_DISK_INFO", OnCluster(RightSettings)},
	CodeQueryLastCheckpointInfo:        {"RPC_QUERY_LAST_CHECKPOINT_INFO", OnCluster(RightSettings)},
	CodeQueryPNDecree:                  {"RPC_QUERY_PN_DECREE", OnCluster(RightSettings)},
	CodeQueryReplicaInfo:               {"RPC_QUERY_REPLICA_INFO", OnCluster(RightSettings)},
	CodeRemoveReplica:                  {"RPC_REMOVE_REPLICA", NeedMember},
	CodeReplicaDiskMigrate:             {"RPC_REPLICA_DISK_MIGRATE", OnCluster(RightControl)},
	CodeSplitNotifyCatchUp:             {"RPC_SPLIT_NOTIFY_CATCH_UP", NeedMember},
	CodeSplitUpdateChildPartitionCount: {"RPC_SPLIT_UPDATE_CHILD_PARTITION_COUNT", NeedMember},
	CodeChanges:                        {"RPC_PEGASUS_CHANGES", OnTable(RightRead)},
	CodeRedisWait:                      {"RPC_PEGASUS_REDIS_WAIT", OnTable(RightRead)},
	CodeRedisPubSub:                    {"RPC_PEGASUS_REDIS_PUBSUB", NeedMember},
	CodeRedisTrack:                     {"RPC_PEGASUS_REDIS_TRACK", NeedMember},
	CodeTransaction:                    {"RPC_PEGASUS_TRANSACTION", OnTable(RightWrite)},
	CodeTransactionRead:                {"RPC_PEGASUS_TRANSACTION_READ", OnTable(RightRead)},
	CodeTransactionStep:                {"RPC_PEGASUS_TRANSACTION_STEP", NeedMember},
	CodeCancel:                         {"RPC_PEGASUS_CANCEL", NeedMember},
}

// String returns the registered name, or "" for CodeUnknown.
func (c Code) String() string {
	if c < codeCount {
		return codes[c].name
	}
	return ""
}

// Need returns what a caller must be allowed to do. Nobody is allowed what has no name.
func (c Code) Need() Need {
	if c < codeCount {
		return codes[c].need
	}
	return Need{}
}

// IsData tells whether c is one of the data RPCs.
func (c Code) IsData() bool { return c.IsWrite() || c.IsRead() }

// IsWrite tells whether c is a data RPC that goes through replication.
func (c Code) IsWrite() bool { return c >= CodePut && c <= CodeBulkLoad || c == CodeTransaction }

// IsRead tells whether c is a data RPC that a replica answers from its store.
func (c Code) IsRead() bool { return c >= CodeGet && c <= CodeClearScanner || c == CodeTransactionRead }

// IsAtomic tells whether c reads the records that it then changes.
func (c Code) IsAtomic() bool {
	return c == CodeIncr || c == CodeCheckAndSet || c == CodeCheckAndMutate || c == CodeRedisWrite
}

var codeByName = func() map[string]Code {
	m := make(map[string]Code, codeCount)
	for i, c := range codes {
		if c.name != "" {
			m[c.name] = Code(i)
		}
	}
	return m
}()

// ParseCode returns the code of a registered request name, or CodeUnknown. It does not allocate.
func ParseCode(name []byte) Code {
	// Comparing the most frequent names costs less than hashing one.
	switch {
	case string(name) == codes[CodeGet].name:
		return CodeGet
	case string(name) == codes[CodePut].name:
		return CodePut
	case string(name) == codes[CodeRedisRead].name:
		return CodeRedisRead
	case string(name) == codes[CodeRedisWrite].name:
		return CodeRedisWrite
	}
	return codeByName[string(name)]
}

// localTaskNames are the registered task codes of Apache Pegasus that are not RPCs. A request that names one is
// answered under the name TASK_CODE_INVALID (recorded, spec wire 2).
var localTaskNames = map[string]struct{}{
	"DLOCK_CALLBACK":                         {},
	"LPC_AIO_BATCH_WRITE":                    {},
	"LPC_AIO_IMMEDIATE_CALLBACK":             {},
	"LPC_ANALYZE_HOTKEY":                     {},
	"LPC_BACKGROUND_BULK_LOAD":               {},
	"LPC_BACKGROUND_COLD_BACKUP":             {},
	"LPC_BEACON_CHECK":                       {},
	"LPC_BEACON_SEND":                        {},
	"LPC_BULK_LOAD_INGESTION":                {},
	"LPC_CATCHUP_WITH_PRIVATE_LOGS":          {},
	"LPC_CHECKPOINT_REPLICA":                 {},
	"LPC_CHECKPOINT_REPLICA_COMPLETED":       {},
	"LPC_CLOSE_REPLICA":                      {},
	"LPC_CM_DISCONNECTED_SCATTER":            {},
	"LPC_CONTROL_SERVICE_APP":                {},
	"LPC_CREATE_CHILD":                       {},
	"LPC_DEFAULT_CALLBACK":                   {},
	"LPC_DEFAUT_TASK":                        {},
	"LPC_DELAY_LEARN":                        {},
	"LPC_DELAY_PREPARE":                      {},
	"LPC_DELAY_RPC_REQUEST_RATE":             {},
	"LPC_DELAY_UPDATE_CONFIG":                {},
	"LPC_DETECT_AVAILABLE":                   {},
	"LPC_DISK_STAT":                          {},
	"LPC_DIST_LOCK_SVC_RANDOM_EXPIRE":        {},
	"LPC_DUPLICATE_CHECKPOINT":               {},
	"LPC_DUPLICATE_CHECKPOINT_COMPLETED":     {},
	"LPC_DUPLICATION_SYNC_TIMER":             {},
	"LPC_EXEC_COMMAND_ON_REPLICA":            {},
	"LPC_GARBAGE_COLLECT_LOGS_AND_REPLICAS":  {},
	"LPC_GET_METRICS":                        {},
	"LPC_GROUP_CHECK":                        {},
	"LPC_HDFS_SERVICE_CALL":                  {},
	"LPC_INGESTION":                          {},
	"LPC_LATENCY_TRACE":                      {},
	"LPC_LEARN_REMOTE_DELTA_FILES":           {},
	"LPC_LEARN_REMOTE_DELTA_FILES_COMPLETED": {},
	"LPC_LOCAL_SERVICE_CALL":                 {},
	"LPC_MANUAL_COMPACT":                     {},
	"LPC_MEM_RELEASE":                        {},
	"LPC_META_CALLBACK":                      {},
	"LPC_META_SERVER_LEADER_LOCK_CALLBACK":   {},
	"LPC_META_STATE_HIGH":                    {},
	"LPC_META_STATE_NORMAL":                  {},
	"LPC_META_STATE_SERVICE_SIMPLE_INTERNAL": {},
	"LPC_MUTATION_LOG_PENDING_TIMER":         {},
	"LPC_NFS_COPY_FILE":                      {},
	"LPC_NFS_FILE_CLOSE_TIMER":               {},
	"LPC_NFS_READ":                           {},
	"LPC_NFS_REQUEST_TIMER":                  {},
	"LPC_NFS_WRITE":                          {},
	"LPC_OPEN_REPLICA":                       {},
	"LPC_PARTITION_SPLIT":                    {},
	"LPC_PARTITION_SPLIT_ASYNC_LEARN":        {},
	"LPC_PARTITION_SPLIT_ERROR":              {},
	"LPC_PEGASUS_APP_STAT_TIMER":             {},
	"LPC_PEGASUS_CAPACITY_UNIT_STAT_TIMER":   {},
	"LPC_PEGASUS_SERVER_DELAY":               {},
	"LPC_PEGASUS_STORAGE_SIZE_STAT_TIMER":    {},
	"LPC_PER_REPLICA_CHECKPOINT_TIMER":       {},
	"LPC_PER_REPLICA_COLLECT_INFO_TIMER":     {},
	"LPC_QUERY_CONFIGURATION_ALL":            {},
	"LPC_QUERY_NODE_CONFIGURATION_SCATTER":   {},
	"LPC_QUERY_NODE_CONFIGURATION_SCATTER2":  {},
	"LPC_QUERY_PN_DECREE":                    {},
	"LPC_REPLICAS_STAT":                      {},
	"LPC_REPLICATION_CLIENT_REQUEST_TIMEOUT": {},
	"LPC_REPLICATION_COLD_BACKUP":            {},
	"LPC_REPLICATION_COMMON":                 {},
	"LPC_REPLICATION_COPY_REMOTE_FILES":      {},
	"LPC_REPLICATION_DELAY_QUERY_CONFIG":     {},
	"LPC_REPLICATION_ERROR":                  {},
	"LPC_REPLICATION_HIGH":                   {},
	"LPC_REPLICATION_INIT_LOAD":              {},
	"LPC_REPLICATION_LONG_COMMON":            {},
	"LPC_REPLICATION_LONG_HIGH":              {},
	"LPC_REPLICATION_LONG_LOW":               {},
	"LPC_REPLICATION_LOW":                    {},
	"LPC_REPLICA_SERVER_DELAY_START":         {},
	"LPC_REPLICA_STATE_CHANGE_NOTIFICATION":  {},
	"LPC_RESTORE_BACKGROUND":                 {},
	"LPC_RPC_DELAY_CALL":                     {},
	"LPC_RPC_TIMEOUT":                        {},
	"LPC_SCAN_DATA":                          {},
	"LPC_USE_RANGER_ACCESS_CONTROL":          {},
	"LPC_WRITE":                              {},
	"LPC_WRITE_REPLICATION_LOG":              {},
	"LPC_WRITE_REPLICATION_LOG_COMMON":       {},
	"LPC_WRITE_REPLICATION_LOG_PRIVATE":      {},
	"LPC_WRITE_RESULT":                       {},
	"LPC_read_THROTTLING_DELAY":              {},
	"LPC_write_THROTTLING_DELAY":             {},
	"RPC_REPLICATION_WRITE_EMPTY":            {},
	"TASK_CODE_DLOCK":                        {},
	"TASK_CODE_EXEC_INLINED":                 {},
	"TASK_CODE_INVALID":                      {},
}
