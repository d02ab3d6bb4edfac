package encryption

import (
	"crypto/cipher"
	"crypto/subtle"
	"math/bits"
	"sync"

	"pegasus/netcore/disk"
)

// file implements disk.Sealed. If block is nil it is unencrypted, until Renew encrypts it.
type file struct {
	disk.File
	fs    *files
	block cipher.Block
	begin int64 // offset of the content

	// end is the size of the content, and grows under mu: the gap between it and a later write must
	// read as zeros.
	mu  sync.Mutex
	end int64

	run blockEncrypter
}

// use sets the key that encrypts the file.
func (f *file) use(key *Key) { f.block, f.begin = mustCipher(key[:]), headerLen }

// Renew implements disk.Sealed.
func (f *file) Renew() error {
	size, err := f.File.Size()
	if err != nil {
		return err
	}
	f.run = blockEncrypter{out: f.run.out}
	if f.fs.encrypt {
		key, header := newHeader(&f.fs.server)
		f.use(&key)
		err = f.File.WriteBlocks(header, 0)
	} else if f.block != nil {
		f.block, f.begin = nil, 0
		err = f.File.WriteBlocks(disk.Blocks(headerLen), 0)
	}
	f.end = max(0, size-f.begin)
	return err
}

// ReadAt implements disk.File.
func (f *file) ReadAt(p []byte, off int64) (int, error) {
	if f.block == nil || off < 0 {
		return f.File.ReadAt(p, off)
	}
	n, err := f.File.ReadAt(p, off+f.begin)
	if n > 0 {
		streamAt(f.block, off).XORKeyStream(p[:n], p[:n])
	}
	return n, err
}

const scratchLen = 64 << 10

// WriteAt implements disk.File.
func (f *file) WriteAt(p []byte, off int64) (int, error) {
	if f.block == nil || off < 0 {
		return f.File.WriteAt(p, off)
	}
	f.mu.Lock()
	defer func() { f.mu.Unlock() }()
	if to := off + int64(len(p)); to <= f.end {
		f.mu.Unlock() // writes within the content may run concurrently
		defer f.mu.Lock()
	} else if err := f.extend(off); err != nil {
		return 0, err
	}
	n, err := f.put(p, off)
	if to := off + int64(n); to > off && to > f.end {
		f.end = to
	}
	return n, err
}

// extend fills the gap between the end and off with encrypted zeros. It requires mu.
func (f *file) extend(off int64) error {
	var zeros [disk.BlockSize]byte
	for f.end < off {
		n, err := f.put(zeros[:min(off-f.end, int64(len(zeros)))], f.end)
		f.end += int64(n)
		if err != nil {
			return err
		}
	}
	return nil
}

// put encrypts p and writes it.
func (f *file) put(p []byte, off int64) (done int, err error) {
	scratch, _ := f.fs.scratch.Get().(*[scratchLen]byte)
	if scratch == nil {
		scratch = new([scratchLen]byte)
	}
	defer f.fs.scratch.Put(scratch)
	stream := streamAt(f.block, off)
	for done < len(p) && err == nil {
		part := scratch[:min(len(p)-done, scratchLen)]
		stream.XORKeyStream(part, p[done:done+len(part)])
		var n int
		n, err = f.File.WriteAt(part, f.begin+off+int64(done))
		done += n
	}
	return done, err
}

// WriteBlocks implements disk.File.
func (f *file) WriteBlocks(p []byte, off int64) error { return f.WritePadded(p, len(p), off, true) }

// WritePadded implements disk.Sealed.
func (f *file) WritePadded(p []byte, used int, off int64, through bool) error {
	if f.block != nil {
		p = f.run.seal(f.block, p, used, off)
	}
	f.mu.Lock()
	f.end = max(f.end, off+int64(len(p)))
	f.mu.Unlock()
	if through {
		return f.File.WriteBlocks(p, off+f.begin)
	}
	_, err := f.File.WriteAt(p, off+f.begin)
	return err
}

// Preallocate implements disk.File.
func (f *file) Preallocate(size int64) error {
	err := f.File.Preallocate(size + f.begin)
	if err == nil {
		f.mu.Lock()
		f.end = max(f.end, size)
		f.mu.Unlock()
	}
	return err
}

// Truncate implements disk.File.
func (f *file) Truncate(size int64) error {
	if f.block == nil || size < 0 {
		return f.File.Truncate(size)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if size > f.end {
		return f.extend(size)
	}
	err := f.File.Truncate(size + f.begin)
	if err == nil {
		f.end = size
	}
	return err
}

// Size implements disk.File.
func (f *file) Size() (int64, error) {
	size, err := f.File.Size()
	return max(0, size-f.begin), err
}

// blockEncrypter encrypts consecutive blocks without allocating. The next write may rewrite the
// last block.
type blockEncrypter struct {
	out    []byte
	stream cipher.Stream
	at     int64 // offset of stream
	// last is the key stream of the block before at.
	last [disk.BlockSize]byte
}

// seal returns p with its first used bytes encrypted, in a buffer that is valid until the next
// call.
func (r *blockEncrypter) seal(block cipher.Block, p []byte, used int, off int64) []byte {
	if len(p) > len(r.out) {
		r.out = disk.Blocks(max(disk.BlockSize, 1<<bits.Len(uint(len(p)-1))))
	}
	out := r.out[:len(p)]
	copy(out[used:], p[used:])
	from := out
	for in := p[:used]; len(in) > 0; {
		n := min(len(in), disk.BlockSize)
		switch {
		case r.stream != nil && off == r.at-disk.BlockSize:
			subtle.XORBytes(from, in[:n], r.last[:])
		case r.stream == nil || off != r.at:
			r.stream, r.at = streamAt(block, off), off
			continue
		default:
			// Only the last block can be rewritten, so only its key stream is kept.
			if n = (len(in) - 1) &^ (disk.BlockSize - 1); n > 0 {
				r.stream.XORKeyStream(from[:n], in[:n])
				r.at += int64(n)
				break
			}
			clear(r.last[:])
			r.stream.XORKeyStream(r.last[:], r.last[:])
			r.at += disk.BlockSize
			continue
		}
		in, from, off = in[n:], from[n:], off+int64(n)
	}
	return out
}
