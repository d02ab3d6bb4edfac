package proto

// The messages by which the meta leader orders backups of partitions, and by which nodes report the
// progress of restores and archives. They use the control plane's connection.
const (
	PeerBackupOrder  PeerKind = 13 // meta to the node of a primary, repeated until it ends: BackupOrder
	PeerBackupState  PeerKind = 14 // node to meta, the answer to each order and when it has ended: BackupState
	PeerRestoreState PeerKind = 15 // node to meta, while a replica restores: RestoreState
)

// BackupOrder starts, pauses or cancels the backup of a partition. It is idempotent.
type BackupOrder struct {
	GPID     GPID   `thrift:"1"`
	Ballot   Ballot `thrift:"2"`
	AppName  string `thrift:"3"`
	BackupID int64  `thrift:"4"` // start in unix milliseconds
	Provider string `thrift:"5"` // its name in the configuration
	// Root is the folder below the provider's root that has the folders of backups, by id.
	Root string `thrift:"6"`
	// Incremental reuses files that an older backup uploaded. Otherwise the layout is that of
	// Apache Pegasus.
	Incremental bool `thrift:"7"`
	Pause       bool `thrift:"8"` // stop, and keep the uploaded files
	Cancel      bool `thrift:"9"` // stop, and forget it
	// Consistent makes the checkpoint end at a cut of the table. While Cut is 0, the server only
	// prepares for a BarrierOrder. It leaves current_checkpoint to the meta leader.
	Consistent bool  `thrift:"10,opt"`
	Cut        int64 `thrift:"11,opt"`
}

// BackupStep is the progress of a partition's backup. The numbers never change.
type BackupStep int32

// The steps; the last two are final.
const (
	BackupWaiting       BackupStep = 1
	BackupCheckpointing BackupStep = 2
	BackupUploading     BackupStep = 3
	BackupVerifying     BackupStep = 4
	BackupDone          BackupStep = 5
	BackupFailed        BackupStep = 6
)

// BackupState answers BackupOrder. A state without a BackupID carries only Archives; its Step is
// BackupDone, so that older meta servers ignore it.
type BackupState struct {
	GPID     GPID       `thrift:"1"`
	BackupID int64      `thrift:"2"`
	Step     BackupStep `thrift:"3"`
	Done     int64      `thrift:"4"` // bytes, of Total
	Total    int64      `thrift:"5"` // size of the checkpoint, once known
	Reason   string     `thrift:"6"` // why it waits or failed
	Err      ErrCode    `thrift:"7"` // ErrOK, or the code for Reason
	Decree   Decree     `thrift:"8"` // of the checkpoint
	// Archives is the progress of the archives of some primaries.
	Archives []ArchiveState `thrift:"9,opt"`

	// These answer an order with Consistent.
	Cut      int64  `thrift:"20,opt"` // of the order
	Prepared bool   `thrift:"21,opt"` // the partition is ready for a barrier
	CutLost  bool   `thrift:"22,opt"` // the server cannot upload this cut
	Folder   string `thrift:"23,opt"` // of the uploaded checkpoint
}

// ArchiveState is the extent of a partition's archive: it has all writes from Begun to Until, in
// microseconds since 1970.
type ArchiveState struct {
	GPID  GPID  `thrift:"1"`
	Begun int64 `thrift:"2"`
	Until int64 `thrift:"3"`
	// AfterGap says that a backup which was running at Begun may not be continued.
	AfterGap bool `thrift:"4,opt"`
}

// RestoreState is the progress of a replica that is being restored from a backup.
type RestoreState struct {
	GPID     GPID    `thrift:"1"`
	Err      ErrCode `thrift:"2"` // ErrOK, ErrIgnoreBadData where a bad partition was skipped, or why it failed
	Progress int32   `thrift:"3"` // of 1000
	Reason   string  `thrift:"4"`
}
