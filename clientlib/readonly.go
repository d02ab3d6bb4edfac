package clientlib

import (
	"slices"

	"pegasus/netcore/proto"
)

// adminReads lists the read-only administrative RPCs, other than those that onlyReads recognizes by
// their arguments.
var adminReads = []proto.Code{
	proto.CodeCMQueryPartitionConfigByIndex, proto.CodeCMListApps, proto.CodeCMListNodes, proto.CodeCMClusterInfo,
	proto.CodeCMGetMaxReplicaCount, proto.CodeCMGetAtomicIdempotent, proto.CodeCMDDDDiagnose, proto.CodeCMQueryManualCompactStatus,
	proto.CodeCMQueryBackupStatus, proto.CodeCMQueryBackupPolicy, proto.CodeCMQueryRestoreStatus, proto.CodeCMQueryDuplication,
	proto.CodeCMListDuplication, proto.CodeCMQueryPartitionSplit, proto.CodeCMQueryBulkLoadStatus, proto.CodeQueryDiskInfo,
	proto.CodeQueryReplicaInfo, proto.CodeNegotiation, proto.CodeChanges,
}

// readCommands lists the read-only remote commands.
var readCommands = []string{
	"help", "config-dump", "server-info", "server-stat", "version", "perf-counters", "perf-counters-by-prefix",
	"perf-counters-by-postfix", "perf-counters-by-substr", "meta.members", "jobs", "job", "node.list", "backup.list", "backup.cluster",
	"meta.lb.get_balance_operation_count", "replica.query-compact", "replica.query-app-envs", proto.MetaListCommand, "restore.check",
	"redis.databases",
}

// onlyReads reports whether a request changes nothing, so that its outcome cannot be unknown.
func onlyReads(code proto.Code, request any) bool {
	switch r := request.(type) {
	case *proto.Command:
		return slices.Contains(readCommands, r.Cmd) || r.Cmd == "meta.duplication.clusters" && len(r.Arguments) == 0
	case *proto.MetaControlRequest:
		return r.Level == proto.LevelInvalid // asks for the level in force
	case *proto.DetectHotkeyRequest:
		return r.Action == proto.DetectQuery
	}
	return code.IsRead() || slices.Contains(adminReads, code)
}
