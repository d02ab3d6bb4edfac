package fairshare

import "slices"

// Workers limits the jobs of a loop that run at a time, for jobs that cannot be interrupted. The
// next worker goes to the table that has the fewest, and among those to the oldest job. A table
// that has none gets a spare one, instead of waiting for the jobs of other tables.
type Workers struct {
	Shared, Spare int

	running int
	tables  []*tableJobs // those with running or waiting jobs
	numbers uint64
}

type tableJobs struct {
	account *Account
	running int
	waiting []*Job // oldest first
}

// Job is a request for a worker.
type Job struct {
	// Wake, unless nil, is called when a waiting job gets its worker.
	Wake func()

	of      *tableJobs
	number  uint64
	since   int64
	waits   bool // it is counted in its account's queue
	granted bool
}

// Granted reports whether the job has a worker.
func (j *Job) Granted() bool { return j.granted }

// Request returns a job of a table, which may have its worker at once. Release must follow.
func (w *Workers) Request(a *Account, now int64) *Job {
	i := slices.IndexFunc(w.tables, func(t *tableJobs) bool { return t.account == a })
	if i < 0 {
		i, w.tables = len(w.tables), append(w.tables, &tableJobs{account: a})
	}
	w.numbers++
	j := &Job{of: w.tables[i], number: w.numbers, since: now}
	j.of.waiting = append(j.of.waiting, j)
	w.grant(now)
	if !j.granted {
		j.waits = true
		a.stats.Queued++
	}
	return j
}

// Release ends a job, granted or not.
func (w *Workers) Release(j *Job, now int64) {
	t := j.of
	j.Wake = nil
	if j.granted {
		t.running--
		w.running--
	} else {
		t.waiting = slices.DeleteFunc(t.waiting, func(other *Job) bool { return other == j })
		t.account.endWait(j.since, now)
	}
	if t.running+len(t.waiting) == 0 {
		w.tables = slices.DeleteFunc(w.tables, func(other *tableJobs) bool { return other == t })
	}
	w.grant(now)
}

// Running returns the number of jobs that have a worker.
func (w *Workers) Running() int { return w.running }

func (w *Workers) grant(now int64) {
	for t := w.next(); t != nil; t = w.next() {
		j := t.waiting[0]
		t.waiting[0], t.waiting = nil, t.waiting[1:]
		j.granted = true
		t.running++
		w.running++
		if j.waits {
			t.account.endWait(j.since, now)
		}
		wake := j.Wake
		j.Wake = nil
		if wake != nil {
			wake()
		}
	}
}

// next returns the table whose job may start now, or nil.
func (w *Workers) next() (next *tableJobs) {
	for _, t := range w.tables {
		switch {
		case len(t.waiting) == 0:
		case next == nil, t.running < next.running:
			next = t
		case t.running == next.running && t.waiting[0].number < next.waiting[0].number:
			next = t
		}
	}
	limit := w.Shared
	if next != nil && next.running == 0 {
		limit += w.Spare
	}
	if w.running >= limit {
		return nil
	}
	return next
}
