package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// LogCopy is the directory with the replica's part of a damaged log, while the replica is failed.
func (r Replica) LogCopy() string { return filepath.Join(r.Path, "damaged-log") }

// SharedLogCopy is the directory beside the replica for damaged bytes that may belong to any
// replica of the server. Only an operator deletes it.
func (r Replica) SharedLogCopy() string {
	return filepath.Join(filepath.Dir(r.Path), "shared"+string(AsDamagedLog))
}

// KeptLogCopy is the place beside the replica to which KeepLogCopy moves that directory. Like the
// name from Undecided, it lacks ".pegasus".
func (r Replica) KeptLogCopy(ballot proto.Ballot, kept proto.Decree) string {
	return fmt.Sprintf("%s.%d.%d%s", strings.TrimSuffix(r.Path, replicaSuffix), ballot, kept, AsDamagedLog)
}

// KeepLogCopy moves the log copy out of the replica, durably. Only an operator deletes it. If the
// name is taken, the new one gets a number.
func (r Replica) KeepLogCopy(ballot proto.Ballot, kept proto.Decree) (path string, err error) {
	path = r.KeptLogCopy(ballot, kept)
	base := strings.TrimSuffix(path, string(AsDamagedLog))
	for n := 2; ; n++ {
		if err = os.Rename(r.LogCopy(), path); !errors.Is(err, fs.ErrExist) {
			break
		}
		path = fmt.Sprintf("%s.%d%s", base, n, AsDamagedLog)
	}
	return path, errors.Join(err, disk.OS().SyncDir(filepath.Dir(path)), disk.OS().SyncDir(r.Path))
}
