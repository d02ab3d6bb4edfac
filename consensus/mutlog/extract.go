package mutlog

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math"
	"path"

	"pegasus/netcore/disk"
	"pegasus/netcore/disk/atomicfile"
	"pegasus/netcore/proto"
)

// Excerpt is a copy of one partition's part of a damaged log, in the form that Dump reads. Unlike a
// saved log it includes the damaged bytes and the records behind them, which a replay never
// reaches. It lets the log forget the partition without destroying their only copy.
type Excerpt struct {
	// FS and Dir are the destination, an empty directory.
	FS  disk.FS
	Dir string
	// Stored is the decree of the partition's store. Records up to it are left out.
	Stored proto.Decree
	// Saved is the name of the partition's saved log in FS, which need not exist.
	Saved string

	// Last is the highest decree of which there is a trace, and Ballot the highest ballot.
	Last   proto.Decree
	Ballot proto.Ballot
	// StoredTime is the timestamp of decree Stored and LastTime the newest one; 0 if unknown.
	StoredTime, LastTime int64
	// Err is the first error in writing the copy.
	Err error

	at  place  // of the next record in buf
	buf []byte // the segment being written; nil while it is empty
	seq uint64 // of the last segment that was written
}

// Extract writes the excerpts of several partitions in one pass over the logs in dirs. It blocks.
// Segments that cannot be read are skipped; a log never deletes those. Damaged bytes of unknown
// partitions beyond smallDamage are kept once, in the directory shared, which is made if needed.
func Extract(fsys disk.FS, dirs []string, excerpts map[proto.GPID]*Excerpt, shared string) error {
	var buf []byte
	for _, dir := range dirs {
		names, err := fsys.List(dir)
		if err != nil {
			return err
		}
		for _, name := range names {
			seq, ok := parseSegmentName(name)
			if !ok {
				continue
			}
			if buf, err = readSegment(fsys, path.Join(dir, name), buf, &Options{}); err != nil {
				continue
			}
			rest, err := extractSegment(buf, seq, excerpts, smallDamage)
			if err != nil {
				return err
			}
			if err := keepShared(fsys, shared, seq, rest); err != nil {
				for _, e := range excerpts {
					e.Err = cmp.Or(e.Err, err)
				}
			}
		}
	}
	for g, e := range excerpts {
		saved, err := disk.ReadFile(e.FS, e.Saved)
		if err == nil {
			_, err = extractSegment(saved, savedSeq, map[proto.GPID]*Excerpt{g: e}, math.MaxInt)
		}
		if e.Err == nil && !errors.Is(err, fs.ErrNotExist) {
			e.Err = err
		}
	}
	return nil
}

// smallDamage limits the damaged bytes of unknown partitions that go from one segment into every
// excerpt, since a server may have thousands of partitions that are all suspect.
const smallDamage = 64 << 10

// keepShared writes damaged bytes of a segment, if there are any. The checksum in the name tells
// the logs apart, and lets a later start replace the file instead of adding another.
func keepShared(fsys disk.FS, dir string, seq uint64, raw []byte) error {
	if len(raw) == 0 {
		return nil
	}
	if err := fsys.MkdirAll(dir); err != nil {
		return err
	}
	name := path.Join(dir, fmt.Sprintf("%016x.%08x.bytes", seq, crc32.ChecksumIEEE(raw)))
	return errors.Join(replaceFile(fsys, name, raw), fsys.SyncDir(path.Dir(dir)))
}

// extractSegment adds a segment to the excerpts. Each gets up to room damaged bytes of unknown
// partitions; the ranges that do not fit are returned.
func extractSegment(b []byte, seq uint64, excerpts map[proto.GPID]*Excerpt, room int) (rest []byte, err error) {
	err = scanSegment(b, seq, func(it *item) error {
		switch raw := b[it.off:it.end]; {
		case it.damaged && !it.known && len(raw) > room:
			rest = append(rest, raw...)
		case it.damaged && !it.known:
			room -= len(raw)
			for _, e := range excerpts {
				e.begin(seq)
				e.buf = append(e.buf, raw...)
			}
		case it.damaged:
			if e := excerpts[it.gpid]; e != nil && it.decree > e.Stored {
				e.note(&it.header.rec) // zero if the header is damaged
				e.Last = max(e.Last, it.decree)
				e.add(seq, raw, it.gpid, it.decree)
			}
		case it.header.typ == typeTable:
			_, entries, _ := parseTable(it.payload) // the end of a saved log is no real table
			for _, entry := range entries {
				if e := excerpts[entry.gpid]; e != nil {
					e.Last = max(e.Last, entry.last)
				}
			}
		default:
			if e := excerpts[it.header.rec.GPID]; e != nil {
				e.addRecord(seq, raw, &it.header)
			}
		}
		return nil
	})
	for _, e := range excerpts {
		e.flush()
	}
	return rest, err
}

func (e *Excerpt) note(r *Record) {
	e.Last, e.Ballot, e.LastTime = max(e.Last, r.Decree), max(e.Ballot, r.Ballot), max(e.LastTime, r.Timestamp)
	if r.Decree == e.Stored && r.Decree > 0 {
		e.StoredTime = r.Timestamp
	}
}

func (e *Excerpt) addRecord(seq uint64, raw []byte, h *header) {
	if h.typ == typeForget {
		e.Last, e.LastTime = 0, 0
	} else {
		e.note(&h.rec)
		if h.rec.Decree <= e.Stored {
			return
		}
	}
	e.begin(seq)
	at := e.at
	stamp(e.add(seq, raw, h.rec.GPID, h.rec.Decree), at)
}

// add appends the bytes of one record, intact or not, and returns their copy.
func (e *Excerpt) add(seq uint64, raw []byte, g proto.GPID, d proto.Decree) []byte {
	e.begin(seq)
	off := len(e.buf)
	e.buf = append(e.buf, raw...)
	e.at.prevOffset, e.at.prevGPID, e.at.prevDecree = uint32(off), g, d
	return e.buf[off:]
}

// begin starts a segment unless one is being written. It keeps the number of the original, unless
// another log has used that.
func (e *Excerpt) begin(seq uint64) {
	if e.buf == nil {
		e.seq = max(seq, e.seq+1)
		e.buf, e.at = segmentHeader(e.seq), place{seq: e.seq}
	}
}

func (e *Excerpt) flush() {
	if e.buf != nil && e.Err == nil {
		e.Err = replaceFile(e.FS, path.Join(e.Dir, segmentName(e.seq)), e.buf)
	}
	e.buf = nil
}

func replaceFile(fsys disk.FS, name string, content []byte) error {
	return atomicfile.Replace(fsys, name, name+".tmp", func(f disk.File) error {
		_, err := f.WriteAt(content, 0)
		return err
	})
}
