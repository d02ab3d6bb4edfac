package files

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"pegasus/clientlib/tabular"
)

// Unpacked is the bytes of a file that has no records, without its compression. It must be closed.
type Unpacked struct {
	file   Reader
	bytes  io.Reader
	failed error // of the place where the file lies
}

// Unpack opens the file.
func (i *Input) Unpack(ctx context.Context) (*Unpacked, error) {
	in, err := i.open(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", i.Title, err)
	}
	u := &Unpacked{file: Reader{close: []func() error{in.Close}}}
	if u.bytes, err = u.file.unpack(bufio.NewReaderSize(&counted{watched{in, &u.failed}, &u.file.read}, 64<<10)); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", i.Title, err), u.Close())
	}
	return u, nil
}

// watched notes the error of a reader.
type watched struct {
	io.Reader
	err *error
}

func (w watched) Read(b []byte) (int, error) {
	n, err := w.Reader.Read(b)
	if err != nil && err != io.EOF {
		*w.err = err
	}
	return n, err
}

// Read returns a tabular.ErrForm for what cannot be unpacked.
func (u *Unpacked) Read(b []byte) (int, error) {
	n, err := u.bytes.Read(b)
	if err != nil && err != io.EOF && u.failed == nil {
		err = tabular.Formf("it is damaged or cut off, and cannot be unpacked: %v", err)
	}
	return n, err
}

// BytesRead is how much of the file was read, as it lies there.
func (u *Unpacked) BytesRead() int64 { return u.file.BytesRead() }

// Close gives up the file.
func (u *Unpacked) Close() error { return u.file.Close() }
