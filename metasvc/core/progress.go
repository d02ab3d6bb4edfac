package core

import "pegasus/netcore/proto"

// BackupNews is a node's progress report on the backup of a partition.
type BackupNews struct {
	Link uint64
	Msg  *proto.BackupState
}

func (BackupNews) event() {}

// BarrierNews is a node's answer to a step of a backup's write barrier.
type BarrierNews struct {
	Link uint64
	Msg  *proto.BarrierState
}

func (BarrierNews) event() {}

// RestoreNews is a node's progress report on restoring a partition.
type RestoreNews struct {
	Link uint64
	Msg  *proto.RestoreState
}

func (RestoreNews) event() {}

// LoadNews is a node's progress report on the bulk load of a partition.
type LoadNews struct {
	Link uint64
	Msg  *proto.LoadState
}

func (LoadNews) event() {}

// DuplicationNews is a primary's report on the duplications of its partition.
type DuplicationNews struct {
	Link uint64
	Msg  *proto.DuplicationReport
}

func (DuplicationNews) event() {}

// progressReported passes a server's report on to its controller.
func (c *Core) progressReported(now Now, link uint64, msg any, out *Effects) {
	m := c.byLink[link]
	if m == nil {
		return
	}
	switch msg := msg.(type) {
	case *proto.BackupState:
		c.backups.RecordBackup(now, m.server(), msg, out)
	case *proto.BarrierState:
		c.backups.RecordBarrier(now, m.server(), msg, out)
	case *proto.RestoreState:
		c.restoreReported(now, m, msg)
	case *proto.LoadState:
		c.bulkLoads.Record(m.server(), msg)
	case *proto.DuplicationReport:
		c.duplications.Record(m.server(), msg)
	}
}
