package backup

import (
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// The asynchronous tasks. Each names a provider and the folder that contains the backups.
type (
	// DescribeTables is the first task of a backup: it writes the table descriptions.
	DescribeTables struct {
		Backup state.Backup
		Apps   []proto.AppInfo
		UUIDs  []proto.TableUUID // of Apps
		// Claimant gets a folder at Backup.Root, which is the configured root until then.
		Claimant Claimant
	}
	// CompleteBackup is the last task of a backup: it checks that every partition has arrived, and
	// marks the backup complete. Tables in Gone were dropped meanwhile, and are left out if they
	// are incomplete.
	CompleteBackup struct {
		Backup state.Backup
		Gone   []int32
	}
	// RemoveBackup deletes the files of a backup that no other backup needs, and unless
	// KeepArchives is set, the archived log from before the remaining backups.
	RemoveBackup struct {
		Backup       state.Backup
		KeepArchives bool
	}
	// FindTable looks for the backup of a table that is to be restored. It fails if a partition is
	// missing, unless the request skips those.
	FindTable struct {
		Request  proto.RestoreRequest
		Dropped  int64 // when the table was dropped, in unix seconds; 0: never, or unknown
		Claimant Claimant
	}
)
