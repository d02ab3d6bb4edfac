package toredis

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
)

// maxInMemory is the size from which a value waits in a temporary file.
const maxInMemory = 4 << 20

// spillBuffer is an rdb.Buffer of any size.
type spillBuffer struct {
	memory bytes.Buffer // follows the content of the file
	file   *os.File
	size   int64 // of the file
	reader io.Reader
}

func (b *spillBuffer) Write(data []byte) (int, error) {
	b.memory.Write(data)
	if b.memory.Len() >= maxInMemory {
		if err := b.spill(); err != nil {
			return 0, fmt.Errorf("cannot buffer a large key in $TMPDIR: %w", err)
		}
	}
	return len(data), nil
}

func (b *spillBuffer) spill() (err error) {
	if b.file == nil {
		if b.file, err = os.CreateTemp("", "pegasus-export-"); err != nil {
			return err
		}
		_ = os.Remove(b.file.Name()) // Windows refuses, and Reset removes it
	}
	n, err := b.memory.WriteTo(b.file)
	b.size += n
	return err
}

func (b *spillBuffer) Read(data []byte) (int, error) {
	if b.file == nil {
		return b.memory.Read(data)
	}
	if b.reader == nil {
		b.reader = bufio.NewReaderSize(io.MultiReader(io.NewSectionReader(b.file, 0, b.size), &b.memory), 64<<10)
	}
	return b.reader.Read(data)
}

// Reset empties the buffer and removes its file.
func (b *spillBuffer) Reset() {
	if b.file != nil {
		_ = b.file.Close() // its content is no longer needed
		_ = os.Remove(b.file.Name())
	}
	b.memory.Reset()
	b.file, b.size, b.reader = nil, 0, nil
}
