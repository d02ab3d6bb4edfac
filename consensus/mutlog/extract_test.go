package mutlog

import (
	"bytes"
	"fmt"
	"path"
	"testing"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

func TestLargeDamageIsKeptOnce(t *testing.T) {
	const partitions, total = 20, 16 * smallDamage
	for name, ranges := range map[string]int{"one range": 1, "many small ranges": 64} {
		t.Run(name, func(t *testing.T) {
			fsys := newMem(1)
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			// Every partition has a record before and behind each range.
			segment, at := segmentHeader(1), place{seq: 1}
			for round := range ranges + 1 {
				for i := range partitions {
					r, off := Record{GPID: proto.GPID{App: 1, Part: int32(i)}, Ballot: 1, Decree: proto.Decree(round + 1)}, len(segment)
					segment = appendRecord(segment, typeMutation, &r)
					stamp(segment[off:], at)
					at.prevOffset, at.prevGPID, at.prevDecree = uint32(off), r.GPID, r.Decree
				}
				if round < ranges {
					segment = append(segment, bytes.Repeat([]byte{'X'}, total/ranges)...)
				}
			}
			must(fsys.MkdirAll("/log"))
			must(replaceFile(fsys, path.Join("/log", segmentName(1)), segment))
			size := func(dir string) (n int) {
				names, err := fsys.List(dir)
				must(err)
				for _, name := range names {
					b, err := disk.ReadFile(fsys, path.Join(dir, name))
					must(err)
					n += len(b)
				}
				return n
			}
			for start := range 2 {
				excerpts := map[proto.GPID]*Excerpt{}
				for i := range partitions {
					e := &Excerpt{FS: fsys, Dir: fmt.Sprintf("/copy%d.%d", start, i), Saved: "/none"}
					must(fsys.MkdirAll(e.Dir))
					excerpts[proto.GPID{App: 1, Part: int32(i)}] = e
				}
				must(Extract(fsys, []string{"/log"}, excerpts, "/shared"))
				shared := size("/shared")
				for g, e := range excerpts {
					must(e.Err)
					records, damaged := 0, 0
					must(Dump(fsys, e.Dir, func(entry *Entry) error {
						if entry.Kind == EntryDamage {
							damaged += int(entry.End - entry.Offset)
						} else {
							records++
						}
						return nil
					}))
					if records != ranges+1 || damaged > smallDamage || damaged+shared != total {
						t.Fatalf("%v has %d records and %d damaged bytes, and %d are shared", g, records, damaged, shared)
					}
				}
			}
		})
	}
}
