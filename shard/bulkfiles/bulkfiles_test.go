package bulkfiles

import (
	"bytes"
	"crypto/md5"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"pegasus/engine"
	"pegasus/engine/format/bulkload"
	"pegasus/engine/format/recordpipe"
	"pegasus/engine/objstore"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
)

// made is a bulk load for tests.
type made struct {
	t     *testing.T
	root  string
	o     Options
	mu    sync.Mutex
	parts []Partition
}

func newMade(t *testing.T) *made {
	m := &made{t: t, root: t.TempDir()}
	store, err := objstore.Open(objstore.Settings{Type: objstore.TypeLocal, Root: m.root})
	if err != nil {
		t.Fatal(err)
	}
	m.o = Options{
		Store: store, Folder: bulkload.Folder("loads", "onebox", "visits"), Table: bulkload.Info{AppID: 5, AppName: "visits", PartitionCount: 4},
		Temp: t.TempDir(), Memory: 1 << 20, Parallel: 2, FileBytes: 4 << 10,
		Done: func(p Partition) error {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.parts = append(m.parts, p)
			return nil
		},
	}
	return m
}

// from makes the files of n records.
func (m *made) from(n int, whole bool) error {
	var out bytes.Buffer
	w := recordpipe.NewWriter(&out)
	b := w.Batch(0)
	for i := range n {
		r := recordpipe.Record{Key: engine.AppendKey(nil, fmt.Appendf(nil, "user%d", i), []byte("s")), Value: fmt.Appendf(nil, "value %d", i)}
		if i%10 == 0 {
			r.Expires = engine.EpochOffset + 3e9
		}
		if err := b.Add(&r); err != nil {
			m.t.Fatal(err)
		}
	}
	err := b.Flush()
	if whole {
		err = errors.Join(err, w.End())
	}
	if err != nil {
		m.t.Fatal(err)
	}
	m.parts = nil
	return Make(m.t.Context(), m.o, recordpipe.NewReader(&out))
}

// check reads what is there as a server would, and returns how many files and records there are.
func (m *made) check() (files int, seen map[string]string) {
	t, ctx := m.t, m.t.Context()
	t.Helper()
	if i, err := bulkload.ReadInfo(ctx, m.o.Store, m.o.Folder); err != nil || i != m.o.Table {
		t.Fatalf("%v, %v", i, err)
	}
	shared, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer shared.Close()
	seen = map[string]string{}
	for part := range m.o.Table.PartitionCount {
		p, err := bulkload.ReadPartition(ctx, m.o.Store, m.o.Folder, part)
		if err != nil {
			t.Fatal(err)
		}
		var last []byte
		for i, f := range p.Files {
			files++
			path := filepath.Join(m.root, bulkload.FileName(m.o.Folder, part, f.Name))
			text, err := os.ReadFile(path)
			sum := md5.Sum(text)
			if err != nil || f.Name != fmt.Sprintf("%d.sst", i+1) || f.Size != int64(len(text)) || f.MD5 != hex.EncodeToString(sum[:]) {
				t.Errorf("file %+v has %d bytes, md5 %x: %v", f, len(text), sum, err)
			}
			var side struct {
				Size int64  `json:"size"`
				MD5  string `json:"md5"`
			}
			beside, err := os.ReadFile(filepath.Join(filepath.Dir(path), "."+f.Name+".meta"))
			if err != nil || json.Unmarshal(beside, &side) != nil || side.Size != f.Size || side.MD5 != f.MD5 {
				t.Errorf("beside %s lies %s, %v", f.Name, beside, err)
			}
			sst, err := rocks.OpenSSTFile(path, shared)
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(sst.Verify(), sst.Seek(nil)); err != nil {
				t.Fatal(err)
			}
			var rows engine.Rows
			for more := true; more; {
				if more, err = sst.Read(&rows, 1<<10); err != nil {
					t.Fatal(err)
				}
				for c := rows.Cursor(); c.Next(); {
					if bytes.Compare(c.Key, last) <= 0 || proto.RawKeyHash(c.Key)%uint64(m.o.Table.PartitionCount) != uint64(part) {
						t.Fatalf("partition %d, %s: key %q after %q", part, f.Name, c.Key, last)
					}
					last = append(last[:0], c.Key...)
					v, err := engine.ParseValue(engine.DataV1, c.Value)
					if err != nil {
						t.Fatal(err)
					}
					seen[string(c.Key)] = fmt.Sprintf("%s %d", v.User, v.Expire)
				}
			}
			sst.Close()
		}
		if list, err := os.ReadDir(filepath.Join(m.root, bulkload.FileName(m.o.Folder, part, ""))); err != nil || len(list) != 2*len(p.Files)+2 {
			t.Errorf("partition %d has %d files, and the folder has %v, %v", part, len(p.Files), list, err)
		}
	}
	return files, seen
}

func TestMake(t *testing.T) {
	m := newMade(t)
	if err := m.from(2000, false); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("records that break off: %v", err)
	}
	if err := m.from(0, true); !errors.Is(err, ErrNoRecords) {
		t.Errorf("no records: %v", err)
	}
	if _, err := os.Stat(filepath.Join(m.root, "loads")); err == nil {
		t.Error("something was made of them")
	}
	if err := m.from(2000, true); err != nil {
		t.Fatal(err)
	}
	files, seen := m.check()
	if files < 12 || len(seen) != 2000 || len(m.parts) != 4 {
		t.Errorf("%d files with %d records for %d partitions", files, len(seen), len(m.parts))
	}
	for i := range 2000 {
		want := fmt.Sprintf("value %d 0", i)
		if i%10 == 0 {
			want = fmt.Sprintf("value %d 3000000000", i)
		}
		if got := seen[string(engine.AppendKey(nil, fmt.Appendf(nil, "user%d", i), []byte("s")))]; got != want {
			t.Fatalf("record %d is %q, want %q", i, got, want)
		}
	}

	if err := m.from(1, true); !errors.Is(err, ErrExists) {
		t.Errorf("over a bulk load that is there: %v", err)
	}
	// Empty partitions get an invisible record, and old files are removed.
	m.o.Overwrite = true
	if err := m.from(1, true); err != nil {
		t.Fatal(err)
	}
	files, seen = m.check()
	if files != 4 || len(seen) != 4 {
		t.Errorf("%d files with %v", files, seen)
	}
	for key, v := range seen {
		if key[2:] != "user0s" && v != " 1" {
			t.Errorf("record %q is %q, which has not expired", key, v)
		}
	}
	if left, err := os.ReadDir(m.o.Temp); err != nil || len(left) > 0 {
		t.Errorf("left among the temporary files: %v, %v", left, err)
	}
}

func TestReservedHashKeyIsRefused(t *testing.T) {
	var out bytes.Buffer
	w := recordpipe.NewWriter(&out)
	b := w.Batch(0)
	if err := errors.Join(b.Add(&recordpipe.Record{Key: engine.TransactionKey(1)}), b.Flush(), w.End()); err != nil {
		t.Fatal(err)
	}
	if err := Make(t.Context(), newMade(t).o, recordpipe.NewReader(&out)); err == nil || !strings.Contains(err.Error(), "reserved") {
		t.Error(err)
	}
}
