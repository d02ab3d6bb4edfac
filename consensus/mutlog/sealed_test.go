package mutlog

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"testing"

	"pegasus/engine/encryption"
	"pegasus/netcore/disk"
)

// Every test of this package keeps its logs on a memDisk. With PEGASUS_AT_REST in the environment
// they are encrypted, and each write is compared with the previous content of its place: see
// disk.Sealed. TestSealed runs the tests that way, except the slow ones that corrupt every byte;
// set the variable to include those.

const atRest = "PEGASUS_AT_REST"

func TestSealed(t *testing.T) {
	if os.Getenv(atRest) != "" {
		t.Skip("it is that run")
	}
	cmd := exec.Command(os.Args[0], "-test.timeout=10m", "-test.skip=EveryByte", fmt.Sprintf("-test.short=%v", testing.Short()))
	cmd.Env = append(os.Environ(), atRest+"=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// memDisk is a disk.Mem with a view of it that may be encrypted. Offsets are those of the content.
type memDisk struct {
	*disk.Mem
	view disk.FS
	once *once
}

func newMem(seed uint64) *memDisk {
	m := &memDisk{Mem: disk.NewMem(seed)}
	m.view = m.Mem
	if os.Getenv(atRest) != "" {
		m.once = &once{FS: encryption.Files(m.Mem, &encryption.Key{1}, true), was: map[string]*written{}}
		m.view = m.once
	}
	return m
}

func (m *memDisk) Open(name string) (disk.File, error)   { return m.view.Open(name) }
func (m *memDisk) OpenRW(name string) (disk.File, error) { return m.view.OpenRW(name) }
func (m *memDisk) Create(name string) (disk.File, error) { return m.view.Create(name) }
func (m *memDisk) Stat(name string) (disk.Info, error)   { return m.view.Stat(name) }
func (m *memDisk) Rename(from, to string) error          { return m.view.Rename(from, to) }
func (m *memDisk) Remove(name string) error              { return m.view.Remove(name) }
func (m *memDisk) Seals() bool                           { return disk.Seals(m.view) }

func (m *memDisk) FlipBit(name string, bit int64) error {
	if m.once != nil {
		bit += 8 * 4096
		delete(m.once.was, name)
	}
	return m.Mem.FlipBit(name, bit)
}

func (m *memDisk) PowerLoss(rng *rand.Rand) {
	m.Mem.PowerLoss(rng)
	if m.once != nil {
		clear(m.once.was)
	}
}

// once panics when a byte of a file is written with two contents.
type once struct {
	disk.FS
	was map[string]*written
}

func (o *once) Seals() bool { return true }

// written is what a file holds from its start on: all that it had when it was opened, and what was
// written since.
type written struct{ content []byte }

func (w *written) add(name string, p []byte, off int64) {
	if len(p) == 0 {
		return
	}
	if off > int64(len(w.content)) {
		panic(fmt.Sprintf("%s: a write at %d, where %d bytes are", name, off, len(w.content)))
	}
	again := min(len(p), len(w.content)-int(off))
	if !bytes.Equal(w.content[off:int(off)+again], p[:again]) {
		panic(fmt.Sprintf("%s: some of the %d bytes at %d are written again, with another content", name, again, off))
	}
	w.content = append(w.content, p[again:]...)
}

func (o *once) Create(name string) (disk.File, error) {
	f, err := o.FS.Create(name)
	if err != nil {
		return nil, err
	}
	o.was[name] = &written{}
	return &onceFile{f.(disk.Sealed), name, o.was[name]}, nil
}

func (o *once) OpenRW(name string) (disk.File, error) {
	f, err := o.FS.OpenRW(name)
	if err != nil {
		return nil, err
	}
	w := o.was[name]
	if w == nil {
		w = &written{}
		b, err := disk.ReadFile(o.FS, name)
		if err != nil {
			return nil, errors.Join(err, f.Close())
		}
		w.add(name, b, 0)
		o.was[name] = w
	}
	return &onceFile{f.(disk.Sealed), name, w}, nil
}

func (o *once) Rename(from, to string) error {
	err := o.FS.Rename(from, to)
	w := o.was[from]
	if err == nil {
		delete(o.was, from)
		delete(o.was, to)
		if w != nil {
			o.was[to] = w
		}
	}
	return err
}

func (o *once) Remove(name string) error {
	delete(o.was, name)
	return o.FS.Remove(name)
}

type onceFile struct {
	disk.Sealed
	name string
	w    *written
}

func (f *onceFile) WriteAt(p []byte, off int64) (int, error) {
	f.w.add(f.name, p, off)
	return f.Sealed.WriteAt(p, off)
}

func (f *onceFile) WriteBlocks(p []byte, off int64) error { return f.WritePadded(p, len(p), off, true) }

func (f *onceFile) WritePadded(p []byte, used int, off int64, through bool) error {
	f.w.add(f.name, p[:used], off)
	return f.Sealed.WritePadded(p, used, off, through)
}

func (f *onceFile) Renew() error {
	*f.w = written{}
	return f.Sealed.Renew()
}

// A log that is encrypted with another key does not count as corrupt: it is neither opened nor
// changed.
func TestOtherKey(t *testing.T) {
	mem := disk.NewMem(1)
	files := func(key byte) disk.FS { return encryption.Files(mem, &encryption.Key{key}, true) }
	l, _, _ := mustOpen(t, files(1), "/log", fresh())
	fill(t, l, 1, 5, 100, 0)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	name := "/log/" + segmentName(1)
	before, err := disk.ReadFile(mem, name)
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(before, []byte(segmentMagic)) {
		t.Error("the log is not encrypted")
	}
	if _, _, err := Open(files(2), "/log", fresh(), replayed{}.take); !errors.Is(err, disk.ErrKey) {
		t.Errorf("another key gave %v", err)
	}
	after, err := disk.ReadFile(mem, name)
	if err != nil || !bytes.Equal(before, after) {
		t.Errorf("the log has changed, %v", err)
	}
	if _, _, got := mustOpen(t, files(1), "/log", fresh()); got.decrees(gpid(0)) != "1..5" {
		t.Errorf("found %s", got.decrees(gpid(0)))
	}
}
