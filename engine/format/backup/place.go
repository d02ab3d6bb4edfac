package backup

import (
	"cmp"
	"fmt"
	"net/url"
	"path"
	"strconv"
	"strings"
)

// The names of files and folders in a backup.
const (
	infoFile       = "backup_info"
	tableFile      = "meta/app_metadata"
	envsFile       = "meta/app_envs"
	versionFile    = "meta/cluster_version" // only if the records need more than clusterversion.Baseline
	sizeFile       = "meta/app_backup_status"
	currentFile    = "current_checkpoint"
	checkpointFile = "backup_metadata"
	folderPrefix   = "chkpt_"
	poolFolder     = "pool"
	metaStateFile  = "meta_state"
)

// Place names a backup.
type Place struct {
	Root   string // the folder that contains the backups, relative to the provider's root
	Policy string // empty unless a server before 2.2 made it
	ID     int64  // when it was begun, unix milliseconds
}

// Root returns the folder that contains the backups: the configured root (cold_backup_root in
// Apache Pegasus), below the optional path of a request.
func Root(requested, configured string) string { return path.Join(requested, configured) }

// Dir is the folder of the backup.
func (b Place) Dir() string { return path.Join(b.Root, b.Policy, strconv.FormatInt(b.ID, 10)) }

// MetaState returns the path of the meta state, which a backup of a whole cluster has.
func (b Place) MetaState() string { return path.Join(b.Dir(), metaStateFile) }

func (b Place) compare(c Place) int {
	return cmp.Or(cmp.Compare(b.ID, c.ID), strings.Compare(b.Policy, c.Policy))
}

// Table names the part of a backup that belongs to a table. Name is the table's name when the
// folder was created; a policy of Apache Pegasus keeps it when the table is renamed.
type Table struct {
	Place
	Name string
	ID   int32
}

// Dir is the folder of the table.
func (t Table) Dir() string {
	folder := t.Name + "_" + strconv.Itoa(int(t.ID))
	// A name with slashes gets nested folders. Earlier releases also accepted names that could leave
	// the folder of the backup, which are escaped.
	if path.Clean("/"+folder) != "/"+folder || strings.ContainsRune(folder, 0) {
		folder = url.PathEscape(folder)
	}
	return path.Join(t.Place.Dir(), folder)
}

func (t Table) String() string { return fmt.Sprintf("%s (%d)", t.Name, t.ID) }

func (t Table) partitionDir(index int32) string { return path.Join(t.Dir(), strconv.Itoa(int(index))) }

// tableOf parses the name of a table's folder.
func tableOf(b Place, folder string) (Table, bool) {
	at := strings.LastIndexByte(folder, '_')
	if at <= 0 {
		return Table{}, false
	}
	id, err := strconv.ParseInt(folder[at+1:], 10, 32)
	return Table{Place: b, Name: folder[:at], ID: int32(id)}, err == nil && id > 0
}

// poolDir returns the folder of the files that incremental backups of a partition share.
func poolDir(root string, appID, index int32) string {
	return path.Join(root, poolFolder, strconv.Itoa(int(appID)), strconv.Itoa(int(index)))
}

// FolderOf is the folder that the primary at an address uploads to.
func FolderOf(host string, port uint16) string {
	host = strings.ReplaceAll(host, ":", "-") // HDFS refuses the colons of an IPv6 address
	return folderPrefix + host + "_" + strconv.Itoa(int(port))
}
