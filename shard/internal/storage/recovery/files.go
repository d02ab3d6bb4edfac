package recovery

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"go.uber.org/zap"

	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// A store keeps all its files open, so a server needs more file descriptors as its data grows. A
// limit that is too low is not corruption: the server reports it and refuses to start, before it
// has changed anything. A running server retries a store that it cannot open for this reason, as it
// does on a full disk. Connections leave part of the limit to the stores; see netcore/loop.

// The files that a store has open besides its tables and blobs, and those of a server besides its
// stores: libraries, logs, lanes and peer connections.
const (
	filesPerStore = 8
	filesOfServer = 128
)

// ErrTooFewFiles means that the limit of open files is too low for the data of the server.
var ErrTooFewFiles = errors.New("the limit of open files is too low")

// Files holds the open file limit, 0 if unknown, and the number that the data needs.
type Files struct{ Limit, Needed int }

func tooFewFiles(format string, args ...any) error {
	return fmt.Errorf("%w: %s. No replica was changed. %s", ErrTooFewFiles, fmt.Sprintf(format, args...), loop.FileLimitHelp)
}

// filesOf is how many files a store has open.
func filesOf(dir datadir.Replica) int {
	n := filesPerStore
	names, err := os.ReadDir(dir.Store())
	if err != nil {
		return n // opening the store reports the error
	}
	for _, e := range names {
		if strings.HasSuffix(e.Name(), ".sst") || strings.HasSuffix(e.Name(), ".blob") {
			n++
		}
	}
	return n
}

// filesOfNew is how many files a new replica has open once it is written to.
const filesOfNew = filesPerStore + 4

// Room returns how many more replicas fit under a file limit when open files are in use. A quarter
// of the limit is reserved for the growth of existing replicas and for clients.
func Room(limit, open int) int { return max(0, limit-limit/4-open) / filesOfNew }

// checkFiles verifies that the process may open the files of all replicas in found. If not, it
// removes the replicas of dropped tables from found; they are opened if their table is recalled.
func checkFiles(found map[proto.GPID]datadir.Replica, logger *zap.Logger) (f Files, err error) {
	if f.Limit, err = loop.RaiseFileLimit(); err != nil {
		logger.Warn("cannot raise the open file limit", zap.Error(err))
	}
	f.Needed = loop.OpenFiles() + filesOfServer
	for _, dir := range found {
		f.Needed += filesOf(dir)
	}
	if f.Limit > 0 && f.Needed > f.Limit {
		closed := 0
		for g, dir := range found {
			if record, err := dir.ReadRecord(); err == nil && record.Dropped {
				f.Needed -= filesOf(dir)
				delete(found, g)
				closed++
			}
		}
		logger.Warn("the open file limit is too low to open the replicas of dropped tables, too", zap.Int("files", f.Limit),
			zap.Int("left_closed", closed))
	}
	if f.Limit > 0 && f.Needed > f.Limit {
		return f, tooFewFiles("it is %d, and the %d replicas here need about %d", f.Limit, len(found), f.Needed)
	}
	logger.Info("open file limit", zap.Int("files", f.Limit), zap.Int("needed_for_data", f.Needed))
	return f, nil
}

// WarnOfSessions warns if the files that the data leaves are too few for the connections that the
// setting with this key allows.
func (f Files) WarnOfSessions(sessions int, key string, logger *zap.Logger) {
	if allowed := f.Limit - f.Limit/8 - f.Needed; f.Limit > 0 && sessions > allowed {
		logger.Warn("the open file limit allows fewer connections than "+key+". "+loop.FileLimitHelp,
			zap.Int(key, sessions), zap.Int("allowed", allowed))
	}
}
