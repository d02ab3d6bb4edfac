package rocks

// #include "shim.h"
import "C"

import (
	"github.com/linxGnu/grocksdb"
)

// SSTWriter writes a bulk load file with the layout of a store's own files, since it may be
// ingested as is. Servers do not use it.
type SSTWriter struct {
	env  *grocksdb.EnvOptions
	opts *grocksdb.Options
	w    *grocksdb.SSTFileWriter
}

// NewSSTWriter begins a file.
func NewSSTWriter(path string) (*SSTWriter, error) {
	w := &SSTWriter{env: grocksdb.NewDefaultEnvOptions(), opts: grocksdb.NewDefaultOptions()}
	tables := Options{}.withDefaults().tables()
	defer tables.Destroy() // it is copied
	w.opts.SetBlockBasedTableFactory(tables)
	w.opts.SetCompression(lz4Codec.id)
	C.pg_options_prefix(handle(w.opts))
	w.w = grocksdb.NewSSTFileWriter(w.env, w.opts)
	if err := w.w.Open(path); err != nil {
		w.destroy()
		return nil, err
	}
	return w, nil
}

// Put adds a record. Keys must be added in ascending order.
func (w *SSTWriter) Put(key, value []byte) error { return w.w.Put(key, value) }

// Delete adds a deletion, which no bulk load should have.
func (w *SSTWriter) Delete(key []byte) error { return w.w.Delete(key) }

// Close completes the file.
func (w *SSTWriter) Close() error {
	err := w.w.Finish()
	w.destroy()
	return err
}

func (w *SSTWriter) destroy() {
	w.w.Destroy()
	w.opts.Destroy()
	w.env.Destroy()
}
