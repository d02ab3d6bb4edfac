package crosstag

import "slices"

// Workers limits the evaluations that compute for long at a time. The others wait in the order of
// their arrival, without occupying a goroutine of a lane. It belongs to one event loop.
type Workers struct {
	// Free is the number of unused workers.
	Free    int
	waiting []*worker
}

// worker is an evaluation's request for one of the Workers.
type worker struct {
	granted bool
	wake    func() // nil unless the evaluation waits for nothing else
}

func (w *Workers) request() *worker {
	r := new(worker)
	w.waiting = append(w.waiting, r)
	w.grant()
	return r
}

// release ends a request, granted or not.
func (w *Workers) release(r *worker) {
	r.wake = nil
	if r.granted {
		w.Free++
		w.grant()
	} else {
		w.waiting = slices.DeleteFunc(w.waiting, func(other *worker) bool { return other == r })
	}
}

func (w *Workers) grant() {
	for w.Free > 0 && len(w.waiting) > 0 {
		r := w.waiting[0]
		w.Free, w.waiting, r.granted = w.Free-1, w.waiting[1:], true
		if wake := r.wake; wake != nil {
			r.wake = nil
			wake()
		}
	}
}
