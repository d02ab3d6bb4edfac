package encryption

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"pegasus/netcore/disk"
)

// The bytes that Apache Pegasus writes for given keys.
func TestVectors(t *testing.T) {
	for n, want := range map[int]string{
		16: "db8aa779c43d547e44afbe56de1192f1",
		24: "73b8bebb55c3a262a73da94d0c6ce8380327b95748a99ed1",
		32: "b52961d8e0a5873976991c9f26d3488cc86c664f1ccf85b963f8c42832a4b15d",
	} {
		if got := wrap(bytes.Repeat([]byte{0xaa}, n), bytes.Repeat([]byte{0x61}, n)); hex.EncodeToString(got) != want {
			t.Errorf("key of %d bytes: %x", n, got)
		}
	}
	content := []byte("hello")
	streamAt(mustCipher(bytes.Repeat([]byte{0x61}, 16)), 0).XORKeyStream(content, content)
	if got := hex.EncodeToString(content); got != "56019ddf8b" {
		t.Errorf("content %s", got)
	}
}

// apache returns a file as Apache Pegasus writes it: after the first 64 bytes, its header is
// arbitrary.
func apache(server, key Key, content string) []byte {
	b := bytes.Repeat([]byte{0xee}, headerLen)
	clear(b[:atOwn])
	copy(b, magic)
	b[atMethod] = aes256
	copy(b[atKey:], wrap(server[:], key[:]))
	b = append(b, content...)
	streamAt(mustCipher(key[:]), 0).XORKeyStream(b[headerLen:], b[headerLen:])
	return b
}

func must(t testing.TB, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestKinds(t *testing.T) {
	server := Key{1}
	mem := disk.NewMem(1)
	fsys := Files(mem, &server, true)
	must(t, disk.WriteFile(mem, "/plain", []byte("plain text")), disk.WriteFile(mem, "/apache", apache(server, Key{2}, "text of another")))
	must(t, disk.WriteFile(fsys, "/secret", []byte("secret text")), disk.WriteFile(fsys, "/CURRENT", []byte("MANIFEST-1")))
	for name, want := range map[string]string{"/plain": "plain text", "/apache": "text of another", "/secret": "secret text", "/CURRENT": "MANIFEST-1"} {
		got, err := disk.ReadFile(fsys, name)
		if err != nil || string(got) != want {
			t.Errorf("%s: %q, %v", name, got, err)
		}
		if info, err := fsys.Stat(name); err != nil || info.Size != int64(len(want)) {
			t.Errorf("%s: %+v, %v", name, info, err)
		}
		if plain, err := IsPlain(mem, name); err != nil || plain != (name == "/plain") {
			t.Errorf("%s: plain %v, %v", name, plain, err)
		}
	}
	raw, err := disk.ReadFile(mem, "/secret")
	must(t, err)
	if bytes.Contains(raw, []byte("secret")) || len(raw) != headerLen+len("secret text") {
		t.Errorf("%d bytes: %q", len(raw), raw[headerLen:])
	}
	if _, err := Files(mem, &Key{3}, true).Open("/secret"); !errors.Is(err, disk.ErrKey) || !strings.Contains(err.Error(), "/secret") {
		t.Errorf("another key: %v", err)
	}
	// The file stays readable after corruption of any header bit, or of all sectors but one.
	for bit := range int64(8 * usedLen) {
		must(t, mem.FlipBit("/secret", bit))
		got, err := disk.ReadFile(fsys, "/secret")
		must(t, mem.FlipBit("/secret", bit))
		if err != nil || string(got) != "secret text" {
			t.Fatalf("bit %d: %q, %v", bit, got, err)
		}
	}
	for s := range int64(8) {
		must(t, mem.FlipBit("/secret", 8*(s*disk.SectorSize+atKey)))
	}
	if _, err := fsys.Open("/secret"); !errors.Is(err, ErrCorruptHeader) {
		t.Errorf("no sector of the header is whole: %v", err)
	}
}

// Any sequence of writes gives the same content as in a plain file.
func TestModel(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 1))
		fsys := Files(disk.NewMem(seed), &Key{1}, true)
		f, err := fsys.Create("/a")
		must(t, err)
		var model []byte
		grow := func(n int) { model = append(model, make([]byte, max(0, n-len(model)))...) }
		blocks := disk.Blocks(5 * disk.BlockSize)
		for step := range 200 {
			switch rng.IntN(5) {
			case 0, 1:
				p := make([]byte, rng.IntN(300))
				if rng.IntN(20) == 0 {
					p = make([]byte, 3*scratchLen)
				}
				fill(rng, p)
				off := rng.IntN(len(model) + 50)
				_, err := f.WriteAt(p, int64(off))
				must(t, err)
				if len(p) > 0 {
					grow(off + len(p))
				}
				copy(model[min(off, len(model)):], p)
			case 2, 3:
				p := blocks[:disk.BlockSize*(1+rng.IntN(5))]
				fill(rng, p)
				off := rng.IntN(len(model)/disk.BlockSize+1) * disk.BlockSize
				must(t, f.WriteBlocks(p, int64(off)))
				grow(off + len(p))
				copy(model[off:], p)
			case 4:
				if rng.IntN(10) == 0 {
					n := rng.IntN(2 * (len(model) + 1))
					must(t, f.Truncate(int64(n)))
					grow(n)
					model = model[:n]
				}
			}
			if got, err := disk.ReadFile(fsys, "/a"); err != nil || !bytes.Equal(got, model) {
				t.Fatalf("seed %d, step %d: %d bytes, want %d, %v", seed, step, len(got), len(model), err)
			}
		}
		off := rng.IntN(len(model) + 1)
		part := make([]byte, min(100, len(model)-off))
		must(t, disk.Fill(f, part, int64(off)))
		if !bytes.Equal(part, model[off:off+len(part)]) {
			t.Errorf("seed %d: wrong bytes from %d on", seed, off)
		}
	}
}

func fill(rng *rand.Rand, p []byte) {
	for i := range p {
		p[i] = byte(rng.Uint32())
	}
}

// A log rewrites its last block and recycles files. No position on disk may then be encrypted twice
// with the same key stream.
func TestPadding(t *testing.T) {
	mem := disk.NewMem(1)
	fsys := Files(mem, &Key{1}, true)
	f, err := fsys.Create("/log")
	must(t, err)
	raw := func() []byte {
		b, err := disk.ReadFile(mem, "/log")
		must(t, err)
		return b[headerLen:]
	}
	p := disk.Blocks(2 * disk.BlockSize)
	must(t, disk.WritePadded(f, p, 0, 0, true))
	if got := raw(); len(bytes.Trim(got, "\x00")) > 0 {
		t.Error("what was only padding is encrypted, and shows the key stream")
	}
	copy(p, "first")
	must(t, disk.WritePadded(f, p, 5, 0, true))
	first := raw()
	if len(bytes.TrimRight(first, "\x00")) != 5 {
		t.Errorf("%d bytes are written", len(bytes.TrimRight(first, "\x00")))
	}
	copy(p[5:], strings.Repeat(" more", 900))
	must(t, disk.WritePadded(f, p, 4505, 0, false))
	if got := raw(); !bytes.Equal(got[:5], first[:5]) {
		t.Error("the same content is encrypted otherwise")
	}
	must(t, disk.Renew(f), disk.WritePadded(f, p, 5, 0, true))
	if got := raw(); bytes.Equal(got[:5], first[:5]) {
		t.Error("the key is the same after Renew")
	}
	got := make([]byte, 5)
	must(t, disk.Fill(f, got, 0))
	if string(got) != "first" {
		t.Errorf("%q", got)
	}
	must(t, f.Close())
	// After encryption is switched on or off, recycled files follow the new setting.
	for _, encrypt := range []bool{false, true} {
		f, err := Files(mem, &Key{1}, encrypt).OpenRW("/log")
		must(t, err, disk.Renew(f), disk.WritePadded(f, p, 5, 0, true))
		must(t, f.Close())
		if bytes.Contains(mustRead(t, mem, "/log"), []byte("first")) == encrypt {
			t.Errorf("encrypted is not %v", encrypt)
		}
		if got := mustRead(t, Files(mem, &Key{1}, encrypt), "/log"); string(got[:5]) != "first" {
			t.Errorf("%q", got[:5])
		}
	}
}

func mustRead(t *testing.T, fsys disk.FS, name string) []byte {
	t.Helper()
	b, err := disk.ReadFile(fsys, name)
	must(t, err)
	return b
}

func TestKeysStayOutOfLogs(t *testing.T) {
	k := NewKey()
	for _, text := range []string{fmt.Sprint(k), fmt.Sprintf("%v %+v %#v %s", k, &k, k, k)} {
		if strings.Contains(text, hex.EncodeToString(k[:4])) || strings.Contains(text, fmt.Sprint(k[0], k[1])) {
			t.Error(text)
		}
	}
}

// A log write: several blocks, the first of which was the last of the previous write.
func BenchmarkWrite(b *testing.B) {
	server := Key{1}
	for _, size := range []int{4 << 10, 32 << 10} {
		b.Run(fmt.Sprintf("%dKiB", size>>10), func(b *testing.B) {
			key, _ := newHeader(&server)
			f := &file{File: nowhere{}, fs: &files{}}
			f.use(&key)
			p := disk.Blocks(size + disk.BlockSize)
			b.SetBytes(int64(size))
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				_ = f.WritePadded(p, size+100, int64(i*size), true)
			}
		})
	}
}

type nowhere struct{ disk.File }

func (nowhere) WriteBlocks([]byte, int64) error { return nil }

func TestWritesAllocateNothing(t *testing.T) {
	key, _ := newHeader(&Key{1})
	f := &file{File: nowhere{}, fs: &files{}}
	f.use(&key)
	p, off := disk.Blocks(3*disk.BlockSize), int64(0)
	if n := testing.AllocsPerRun(100, func() {
		_ = f.WritePadded(p, 2*disk.BlockSize+7, off, true)
		off += 2 * disk.BlockSize
	}); n != 0 {
		t.Errorf("%v allocations for each write", n)
	}
}
