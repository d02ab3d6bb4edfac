package mutlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"slices"
	"strings"

	"pegasus/netcore/disk"
)

// Records prove only that the bytes before them were durable, so a log that has lost its end looks
// complete. The end mark is a small file beside the log's directory that says how far the log
// reached. It is overwritten after every write and before that write is reported, but synced only
// with the first write of a segment and at Close. So it is exact after a process crash, may lag
// within the newest segment after a power loss, and is never ahead. A missing or damaged mark
// claims nothing.

// EndMarks configures the end marks of logs.
type EndMarks struct {
	// FS must not encrypt, because a mark is overwritten in place. It reveals no record.
	FS disk.FS
	// Boot identifies this run of the operating system, whose page cache has the unsynced writes of
	// SyncOS. It is empty if that is unknown.
	Boot string
	// Allowed reports whether marks may be written. Write.Do calls it. Nil means always.
	Allowed func() bool
}

const markSuffix = ".end"

func markName(dir string) string { return path.Clean(dir) + markSuffix }

// List returns the directories of the logs in base, including those of which only the end mark is
// left.
func List(fsys disk.FS, base string) ([]string, error) {
	names, err := fsys.List(base)
	for i, name := range names {
		names[i] = path.Join(base, strings.TrimSuffix(name, markSuffix))
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// endMark is the content of the file. Its layout, little endian:
//
//	0 u32 crc32c of bytes 4..32        16 u32 synced
//	4 u32 format version               20 u32 written
//	8 u64 segment                      24 u64 boot
type endMark struct {
	seq             uint64 // 0: the log was closed, and the stores have all its records
	synced, written int64  // offsets in that segment
	boot            uint64 // a hash of EndMarks.Boot, or 0
}

const (
	markLen     = 32
	markVersion = 1
)

func (m endMark) encode(b *[markLen]byte) {
	le := binary.LittleEndian
	le.PutUint32(b[4:], markVersion)
	le.PutUint64(b[8:], m.seq)
	le.PutUint32(b[16:], uint32(m.synced))
	le.PutUint32(b[20:], uint32(m.written))
	le.PutUint64(b[24:], m.boot)
	le.PutUint32(b[0:], crc32.Checksum(b[4:], castagnoli))
}

// read returns the mark of a log, or nil if there is no valid one. e may be nil.
func (e *EndMarks) read(dir string) (*endMark, error) {
	if e == nil {
		return nil, nil
	}
	le := binary.LittleEndian
	b, err := disk.ReadFile(e.FS, markName(dir))
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, err
	case len(b) < markLen || le.Uint32(b) != crc32.Checksum(b[4:markLen], castagnoli):
		return nil, nil
	case le.Uint32(b[4:]) > markVersion:
		return nil, fmt.Errorf("%w: end mark version %d, this program reads up to %d", ErrNewerFormat, le.Uint32(b[4:]), markVersion)
	}
	m := &endMark{seq: le.Uint64(b[8:]), synced: int64(le.Uint32(b[16:])), written: int64(le.Uint32(b[20:])), boot: le.Uint64(b[24:])}
	if m.boot == 0 || m.boot != e.boot() {
		m.written = m.synced // a power loss may have taken the rest, as SyncOS allows
	}
	return m, nil
}

func (e *EndMarks) boot() uint64 {
	return uint64(len(e.Boot))<<32 | uint64(crc32.Checksum([]byte(e.Boot), castagnoli))
}

// remove deletes the mark of a log, durably. e may be nil.
func (e *EndMarks) remove(dir string) error {
	if e == nil {
		return nil
	}
	if err := e.FS.Remove(markName(dir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return e.FS.SyncDir(path.Dir(markName(dir)))
}

// marker writes the end mark of an open log. It belongs to the write in flight, and to Close.
type marker struct {
	marks  *EndMarks
	name   string
	exists bool // the log has had a mark, which must not fall behind
	file   disk.File
	last   endMark
	buf    [markLen]byte
}

// set overwrites the mark. It blocks. After an error the mark lags, and the next call starts anew.
func (m *marker) set(seq uint64, synced, written int64, sync bool) (err error) {
	if !m.exists && m.marks.Allowed != nil && !m.marks.Allowed() {
		return nil
	}
	opened := m.file == nil
	if opened {
		if m.file, err = m.open(); err != nil {
			return err
		}
	}
	sync = sync || opened || seq != m.last.seq
	m.exists, m.last.seq, m.last.synced, m.last.written = true, seq, synced, written
	m.last.encode(&m.buf)
	if _, err = m.file.WriteAt(m.buf[:], 0); err == nil && sync {
		err = m.file.Datasync()
	}
	if err == nil && opened {
		err = m.marks.FS.SyncDir(path.Dir(m.name))
	}
	if err != nil {
		return errors.Join(err, m.close())
	}
	return nil
}

func (m *marker) open() (disk.File, error) {
	f, err := m.marks.FS.OpenRW(m.name)
	if errors.Is(err, fs.ErrNotExist) {
		return m.marks.FS.Create(m.name)
	}
	return f, err
}

func (m *marker) close() error {
	f := m.file
	m.file = nil
	if f == nil {
		return nil
	}
	return f.Close()
}

// Resume makes the first write after Open due, even without a record. Its table releases the last
// segment of the previous run, and makes the findings of Open final: a lost file that is put back
// no longer counts, and Report.Suspect is not repeated. It does nothing without Options.Marks.
func (l *Log) Resume() { l.tableDue = l.active == nil && l.lastTable > 0 && l.write.marker != nil }

// closeMark makes the mark exact and durable, or says that nothing depends on the log any more.
func (l *Log) closeMark() (err error) {
	m, s := l.write.marker, l.active
	if m == nil || m.file == nil {
		return nil
	}
	needed := slices.ContainsFunc(l.segments, func(s *segment) bool { return s.heldBy() != nil })
	for _, p := range l.parts {
		needed = needed || p.spoiled
	}
	switch {
	case s == nil || s.file == nil || l.stalled: // the last write has failed
	case !needed:
		err = m.set(0, 0, 0, true)
	default:
		if err = s.file.Datasync(); err == nil {
			err = m.set(s.seq, s.end, s.end, true)
		}
	}
	return errors.Join(err, m.close())
}

// checkEnd reports a segment that has lost its end to the history. Its items reach up to scanned.
// made says that the file once had its full size.
func (im *image) checkEnd(s *segmentImage, scanned, size int64, made bool) (lost bool) {
	reached := int64(0)
	if m := im.mark; m != nil && m.seq == 0 {
		return false
	} else if m != nil && m.seq == s.seq {
		reached, made = m.written, true
		im.history.wasDurable(s.seq, reached)
	}
	// No crash shortens a file. If there is room for another record, the log ended before the cut.
	if made && s.size < size && scanned+recordHeaderLen > s.size {
		reached = max(reached, size)
	}
	if scanned >= reached {
		return false
	}
	im.history.damaged(damage{at: position{s.seq, scanned}, end: reached, rotten: true})
	return true
}
