package rocks

// #include "shim_summary.h"
import "C"

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"pegasus/engine"
	"pegasus/engine/reclaim"
)

var _ [reclaim.SketchKeys]C.uint32_t = C.pg_summary{}.key

// summarize has the files of a column family carry a reclaim.Summary.
func (s *optionSet) summarize(state *C.pg_state) { C.pg_options_summaries(handle(s.data), state) }

// errFilesChanged means that a flush or compaction has ended during a survey.
var errFilesChanged = errors.New("rocks: the files changed during a survey")

// roomShare is the part of a disk's free space that one step may fill.
const roomShare = 4

// surveySpace describes the store without reading a file. The caller has entered the gate.
func (s *Store) surveySpace() (*reclaim.Survey, error) {
	filter, codecs := C.pg_state_filter(s.state), compressions[s.Tuning().Compression]
	v := &reclaim.Survey{
		UpperCodec: codecs.upper.stored, LastCodec: codecs.last.stored, Now: uint32(filter.now),
		PartitionVersion: int32(filter.partition_version), PartitionIndex: int32(filter.partition_index),
		Unflushed: reclaim.File{
			RawBytes: s.property("rocksdb.cur-size-active-mem-table"),
			Entries:  s.property("rocksdb.num-entries-active-mem-table"),
			Summary:  reclaim.Summary{Deletions: s.property("rocksdb.num-deletes-active-mem-table")},
		},
	}
	if s.DiskBytes()+v.Unflushed.RawBytes < reclaim.MinBytes {
		return v, nil
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(s.dir, &disk); err != nil {
		return nil, fmt.Errorf("%w: %w", engine.ErrIO, err)
	}
	v.Room = disk.Bavail * uint64(disk.Bsize) / roomShare
	return v, s.surveyFiles(v)
}

func (s *Store) surveyFiles(v *reclaim.Survey) error {
	live := s.db.GetLiveFilesMetaData() // by level, and in the order of each level
	described := make([]C.pg_file, len(live))
	var st C.pg_status
	n := int(C.pg_files(s.c, unsafe.SliceData(described), C.size_t(len(described)), &st))
	if err := statusErr(&st); err != nil {
		return err
	}
	byNumber := make(map[uint64]*C.pg_file, n)
	for i := range min(n, len(described)) {
		byNumber[uint64(described[i].number)] = &described[i]
	}
	level := 0
	for _, l := range live {
		if l.ColumnFamilyName != DataFamily {
			continue
		}
		d := byNumber[fileNumber(l.Name)]
		if d == nil {
			return errFilesChanged
		}
		f := reclaim.File{
			First: l.SmallestKey, Last: l.LargestKey, Bytes: uint64(l.Size), RawBytes: uint64(d.raw_bytes),
			Entries: uint64(d.entries), Codec: C.GoString(&d.codec[0]), Summary: summaryOf(&d.summary),
		}
		switch {
		case l.Level == 0:
			v.Level0 = append(v.Level0, f)
		case l.Level != level:
			v.Levels, level = append(v.Levels, reclaim.Run{f}), l.Level
		default:
			v.Levels[len(v.Levels)-1] = append(v.Levels[len(v.Levels)-1], f)
		}
	}
	return nil
}

func summaryOf(c *C.pg_summary) reclaim.Summary {
	s := reclaim.Summary{Deletions: uint64(c.deletions), TypicalBytes: uint32(c.typical_bytes)}
	if c.keys == 0 || c.keys > reclaim.SketchKeys {
		return s
	}
	s.Keys = unsafe.Slice((*uint32)(&c.key[0]), c.keys)
	s.Samples = make([]reclaim.Sample, len(c.expire))
	for i := range s.Samples {
		s.Samples[i] = reclaim.Sample{Expire: uint32(c.expire[i]), Partition: uint16(c.partition[i])}
	}
	return s
}

// fileNumber returns the number in the name that RocksDB has given to a table file.
func fileNumber(path string) uint64 {
	n, _ := strconv.ParseUint(strings.TrimSuffix(filepath.Base(path), TableFileSuffix), 10, 64)
	return n
}

// property returns a number that RocksDB keeps for the records, or 0.
func (s *Store) property(name string) uint64 {
	n, _ := s.db.GetIntPropertyCF(name, s.data)
	return n
}
