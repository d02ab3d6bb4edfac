package files

import (
	"errors"
	"io"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/parquet"
)

// Compressions of files that are written.
const (
	Gzip = "gzip"
	Zstd = "zstd"
)

// Output says how files are written.
type Output struct {
	Format      string
	Compression string // "", Gzip or Zstd
	Comma       byte   // 0: the format's default
	tabular.Form
}

// PackedByName returns the compression that a file name implies, or "".
func PackedByName(name string) string {
	switch name = strings.ToLower(name); {
	case strings.HasSuffix(name, ".gz"), strings.HasSuffix(name, ".gzip"):
		return Gzip
	case strings.HasSuffix(name, ".zst"), strings.HasSuffix(name, ".zstd"):
		return Zstd
	}
	return ""
}

// Ending returns the file name extension for this output.
func (o *Output) Ending() string {
	return "." + o.Format + map[string]string{Gzip: ".gz", Zstd: ".zst"}[o.Compression]
}

// Pieces reports whether a file may be written in pieces, each by its own sink.
func (o *Output) Pieces() bool { return o.Format != Parquet }

// compress wraps a writer in the compression. end is nil without one.
func (o *Output) compress(w io.Writer) (_ io.Writer, end func() error, err error) {
	switch o.Compression {
	case Gzip:
		z := gzip.NewWriter(w)
		return z, z.Close, nil
	case Zstd:
		z, err := zstd.NewWriter(w, zstd.WithEncoderConcurrency(1), zstd.WithZeroFrames(true))
		return z, z.Close, err
	}
	return w, nil, nil
}

// Joiner makes one Parquet file out of several that sinks have written without compression.
type Joiner struct {
	*parquet.Joiner
	end func() error
}

// NewJoiner begins the file.
func (o *Output) NewJoiner(w io.Writer) (*Joiner, error) {
	w, end, err := o.compress(w)
	if err != nil {
		return nil, err
	}
	return &Joiner{parquet.NewJoiner(w), end}, nil
}

// Close ends the file. It does not close the underlying writer.
func (j *Joiner) Close() error {
	err := j.Joiner.Close()
	if j.end != nil {
		err = errors.Join(err, j.end())
	}
	return err
}

// NewSink writes a file or a piece of one; first is set for the piece that starts the file.
func (o *Output) NewSink(w io.Writer, first bool) (tabular.Sink, error) {
	w, end, err := o.compress(w)
	if err != nil {
		return nil, err
	}
	s := &compressedSink{end: end}
	switch o.Format {
	case Parquet:
		s.Sink = parquet.NewSink(w, &o.Form)
	case JSON:
		s.Sink = tabular.NewJSONLines(w, &o.Form)
	default:
		comma := o.Comma
		if comma == 0 {
			comma = ','
			if o.Format == TSV {
				comma = '\t'
			}
		}
		s.Sink, err = tabular.NewCSV(w, rune(comma), &o.Form, first)
	}
	if s.end == nil && err == nil {
		return s.Sink, nil
	}
	return s, err
}

type compressedSink struct {
	tabular.Sink
	end func() error
}

func (p *compressedSink) Close() error { return errors.Join(p.Sink.Close(), p.end()) }
