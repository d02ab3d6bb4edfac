package mutlog

import (
	"errors"
	"io/fs"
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
// Segments that cannot be read are skipped; a log never deletes those.
func Extract(fsys disk.FS, dirs []string, excerpts map[proto.GPID]*Excerpt) error {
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
			if err := extractSegment(buf, seq, excerpts); err != nil {
				return err
			}
		}
	}
	for g, e := range excerpts {
		saved, err := disk.ReadFile(e.FS, e.Saved)
		if err == nil {
			err = extractSegment(saved, savedSeq, map[proto.GPID]*Excerpt{g: e})
		}
		if e.Err == nil && !errors.Is(err, fs.ErrNotExist) {
			e.Err = err
		}
	}
	return nil
}

// smallDamage is the size up to which damaged bytes of an unknown partition go into every excerpt.
// Larger ranges go only into those with earlier records in the segment, since a server may have
// thousands of idle partitions that are all suspect.
const smallDamage = 64 << 10

func extractSegment(b []byte, seq uint64, excerpts map[proto.GPID]*Excerpt) error {
	err := scanSegment(b, seq, func(it *item) error {
		switch raw := b[it.off:it.end]; {
		case it.damaged && !it.known:
			for _, e := range excerpts {
				if len(raw) <= smallDamage || e.buf != nil {
					e.begin(seq)
					e.buf = append(e.buf, raw...)
				}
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
	return err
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
	} else if e.note(&h.rec); h.rec.Decree <= e.Stored {
		return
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
		name := path.Join(e.Dir, segmentName(e.seq))
		e.Err = atomicfile.Replace(e.FS, name, name+".tmp", func(f disk.File) error {
			_, err := f.WriteAt(e.buf, 0)
			return err
		})
	}
	e.buf = nil
}
