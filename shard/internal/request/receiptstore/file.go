package receiptstore

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"path/filepath"

	"go.uber.org/zap"

	"pegasus/engine/receipt"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// The file, little endian:
//
//	 0 16  magic, which includes the format version
//	16  8  partition
//	24  8  decree
//	32 16  history checksum at that decree
//	48  -  receipt.Copy.Append
//	 -  4  crc32c of everything before
//
// The magic begins like that of a log segment, so that no reply in a plain file can make the file
// look encrypted.
const (
	magic      = "PegasusReceipts1"
	atGPID     = len(magic)
	atDecree   = atGPID + 8
	atChecksum = atDecree + 8
	headerLen  = atChecksum + proto.HistoryChecksumLen
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var errDamaged = errors.New("the file is damaged or belongs to another partition")

// Position is a point in the history of a partition.
type Position struct {
	Decree   proto.Decree
	Checksum proto.HistoryChecksum
}

// Snapshot is the content of a receipt table.
type Snapshot struct {
	Position               // of the last mutation that the table has seen
	copied   *receipt.Copy // of a snapshot that is to be saved
	encoded  []byte        // of a snapshot that was read
}

// Save writes the snapshot of partition g into the directory of a store or checkpoint, unless s is
// nil. It blocks. The loss of the file only raises the horizon, so it is not synced, and a failure
// is only logged.
func (s *Snapshot) Save(files disk.FS, dir string, g proto.GPID, logger *zap.Logger) {
	if s == nil {
		return
	}
	if err := s.write(files, dir, g); err != nil {
		logger.Warn("cannot save the receipts of recent writes", zap.Stringer("gpid", g), zap.Error(err))
	}
}

func (s *Snapshot) write(files disk.FS, dir string, g proto.GPID) error {
	b := []byte(magic)
	b = binary.LittleEndian.AppendUint64(b, uint64(g.Thrift()))
	b = binary.LittleEndian.AppendUint64(b, uint64(s.Decree))
	b = s.copied.Append(s.Checksum.Append(b))
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))

	Remove(files, dir)
	f, err := files.Create(fileIn(dir))
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, 0)
	if err = errors.Join(err, f.Close()); err != nil {
		Remove(files, dir)
	}
	return err
}

// Remove deletes the snapshot in a directory, if there is one. It blocks. A failure is harmless:
// every file is checked against the history of its store.
func Remove(files disk.FS, dir string) { _ = files.Remove(fileIn(dir)) }

func fileIn(dir string) string { return filepath.Join(dir, datadir.ReceiptsFile) }

// read returns the snapshot of partition g in a directory. The error matches fs.ErrNotExist if
// there is none.
func read(files disk.FS, dir string, g proto.GPID) (*Snapshot, error) {
	b, err := disk.ReadFile(files, fileIn(dir))
	if err != nil {
		return nil, err
	}
	end := len(b) - crc32.Size
	if end < headerLen || string(b[:atGPID]) != magic ||
		binary.LittleEndian.Uint32(b[end:]) != crc32.Checksum(b[:end], castagnoli) ||
		binary.LittleEndian.Uint64(b[atGPID:]) != uint64(g.Thrift()) {
		return nil, errDamaged
	}
	return &Snapshot{encoded: b[headerLen:end], Position: Position{
		Decree:   proto.Decree(binary.LittleEndian.Uint64(b[atDecree:])),
		Checksum: proto.ParseHistoryChecksum([proto.HistoryChecksumLen]byte(b[atChecksum:])),
	}}, nil
}
