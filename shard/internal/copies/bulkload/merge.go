package bulkload

import (
	"bytes"
	"cmp"
	"container/heap"
	"slices"

	"pegasus/engine"
	"pegasus/engine/rocks"
)

// merged iterates over the records of several files in key order. If several have a key, the file
// that is listed last wins. A file is open only while the iteration is within its key range.
type merged struct {
	shared *rocks.Shared
	ahead  []reader // files not yet reached, the next one last
	open   readers

	Key, Value []byte // valid until the next call of Next
}

// reader is one file of the merge.
type reader struct {
	source
	listed int
	file   *rocks.SSTFile
	rows   engine.Rows
	at     engine.Cursor
	more   bool
}

func merge(sources []source, shared *rocks.Shared) *merged {
	w := &merged{shared: shared}
	for i, s := range sources {
		if s.first != nil {
			w.ahead = append(w.ahead, reader{source: s, listed: i})
		}
	}
	slices.SortFunc(w.ahead, func(a, b reader) int { return bytes.Compare(b.first, a.first) })
	return w
}

// Next moves to the next record; false at the end.
func (w *merged) Next() (bool, error) {
	for {
		if err := w.openNext(); err != nil || len(w.open) == 0 {
			return false, err
		}
		r := w.open[0]
		again := w.Value != nil && bytes.Equal(r.at.Key, w.Key)
		if !again {
			w.Key, w.Value = append(w.Key[:0], r.at.Key...), append(w.Value[:0], r.at.Value...)
			if w.Value == nil {
				w.Value = []byte{}
			}
		}
		more, err := r.next()
		if err != nil {
			return false, err
		}
		if more {
			heap.Fix(&w.open, 0)
		} else {
			heap.Pop(&w.open)
			r.file.Close()
		}
		if !again {
			return true, nil
		}
	}
}

// openNext opens the files that the merge has reached.
func (w *merged) openNext() error {
	for n := len(w.ahead); n > 0; n = len(w.ahead) {
		r := &w.ahead[n-1]
		if len(w.open) > 0 && bytes.Compare(r.first, w.open[0].at.Key) > 0 {
			return nil
		}
		w.ahead = w.ahead[:n-1]
		if err := r.begin(w.shared); err != nil {
			return err
		}
		heap.Push(&w.open, r)
	}
	return nil
}

// Close closes the files that are open.
func (w *merged) Close() {
	for _, r := range w.open {
		r.file.Close()
	}
	w.open = nil
}

func (r *reader) begin(shared *rocks.Shared) (err error) {
	if r.file, err = rocks.OpenSSTFile(r.path, shared); err != nil {
		return err
	}
	err = r.file.Seek(nil)
	if err == nil {
		r.more = true
		_, err = r.next()
	}
	if err != nil {
		r.file.Close()
	}
	return err
}

// next moves to the next record of the file.
func (r *reader) next() (more bool, err error) {
	for !r.at.Next() {
		if !r.more {
			return false, nil
		}
		if r.more, err = r.file.Read(&r.rows, readBytes); err != nil {
			return false, err
		}
		r.at = r.rows.Cursor()
	}
	return true, nil
}

// readers is a heap ordered by key. Among equal keys the file that is listed last comes first.
type readers []*reader

func (h readers) Len() int { return len(h) }
func (h readers) Less(i, j int) bool {
	return cmp.Or(bytes.Compare(h[i].at.Key, h[j].at.Key), h[j].listed-h[i].listed) < 0
}
func (h readers) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *readers) Push(x any)   { *h = append(*h, x.(*reader)) }
func (h *readers) Pop() any {
	last := (*h)[len(*h)-1]
	(*h)[len(*h)-1] = nil
	*h = (*h)[:len(*h)-1]
	return last
}
