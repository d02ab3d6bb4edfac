package txn

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

// table is two partitions on a clock that the test advances. Even hashes are in the home.
type table struct {
	now           int64
	events        []event
	parts         [2]*Partition
	memoryBytes   int
	resultBytes   int  // bytes of each read
	dropsMessages bool // messages are lost
	readLeasesEnd int64
}

type event struct {
	at int64
	fn func()
}

// stepTime is the duration of each message and each step.
const stepTime = 10 * time.Millisecond

func newTable() *table {
	w := new(table)
	for i := range int32(2) {
		w.parts[i] = OpenEmpty(w, new(Stats), Range{i, 2}, uint64(i+1)<<32)
	}
	return w
}

func (w *table) Now() int64                     { return w.now }
func (*table) Leased() bool                     { return true }
func (w *table) EndsReadLeasesBy(at int64) bool { return at >= w.readLeasesEnd }
func (*table) Timestamp() int64                 { return 0 }
func (*table) Observe(int64)                    {}
func (*table) Skewed(int64) bool                { return false }

func (w *table) Reserve(bytes int) bool {
	w.memoryBytes += bytes
	return true
}

func (w *table) After(d time.Duration, fn func()) {
	w.events = append(w.events, event{w.now + int64(d), fn})
	slices.SortStableFunc(w.events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
}

func (w *table) Send(r *Request, done func(*Response)) {
	w.After(stepTime, func() {
		if w.dropsMessages {
			done(nil)
			return
		}
		w.parts[r.Hash%2].Handle(r, func(resp *Response) { w.After(stepTime, func() { done(resp) }) })
	})
}

func (w *table) Execute(s *Step) {
	w.After(stepTime, func() {
		switch s.Kind {
		case Read:
			s.Result = make([]byte, w.resultBytes)
		case Prepare:
			s.Result = s.Payload
		case Decide:
			x := s.Transaction.(*transfer)
			x.decided = true
			defer x.end()
		}
		s.Done(Executed)
	})
}

// runUntil advances the clock until a condition holds, for at most a minute, and returns how far.
func (w *table) runUntil(t *testing.T, condition func() bool) time.Duration {
	t.Helper()
	began := w.now
	for !condition() {
		if len(w.events) == 0 || w.now-began > int64(time.Minute) {
			t.Fatalf("the condition does not hold after %v", time.Duration(w.now-began))
		}
		next := w.events[0]
		w.now, w.events = next.at, w.events[1:]
		next.fn()
	}
	return time.Duration(w.now - began)
}

func (w *table) wantNoLeftover(t *testing.T) {
	t.Helper()
	w.runUntil(t, func() bool { return len(w.events) == 0 })
	if left := w.parts[0].Leftover() + w.parts[1].Leftover(); left != "" || w.memoryBytes != 0 {
		t.Errorf("not at rest: %q, with %d bytes", left, w.memoryBytes)
	}
}

// transfer reads and writes some hashes, of which the first is even.
type transfer struct {
	hashes        []uint64
	writesNothing bool          // it writes nothing
	expiring      bool          // a record that it has read expires at once
	clientHasLeft bool          // its client has
	lifetime      time.Duration // instead of at once
	onEnd         func()

	evaluations    int
	decided, ended bool
	rejection      Status
}

func (w *table) begin(x *transfer, o Options) *transfer {
	o.Deadline, o.Extended = w.now+int64(time.Minute), true
	w.parts[0].Begin(x, o)
	return x
}

func (x *transfer) Divide(l Layout, done func([]Part)) {
	parts := []Part{{Range: l.RangeOf(0), Reads: []byte{1}}, {Range: l.RangeOf(1), Reads: []byte{1}}}
	for _, hash := range x.hashes {
		parts[hash%2].Locks = append(parts[hash%2].Locks, Lock{Hash: hash, Write: true})
	}
	done(parts)
}

func (x *transfer) Evaluate(parts []Part, done func(...Part)) {
	x.evaluations++
	for i := 0; i < len(parts) && !x.writesNothing; i++ {
		parts[i].Writes = []byte{byte(x.hashes[len(x.hashes)-1])}
	}
	done()
}

func (x *transfer) Lifetime() (time.Duration, bool) { return x.lifetime, x.expiring }
func (x *transfer) Abandoned() bool                 { return x.clientHasLeft }
func (x *transfer) Reject(r *Response)              { x.rejection = r.Status }
func (x *transfer) Fail(proto.ErrCode)              { x.end() }
func (x *transfer) hasEnded() bool                  { return x.ended }

func (x *transfer) end() {
	x.ended = true
	if x.onEnd != nil {
		x.onEnd()
	}
}

// startClients has clients repeat transfers on the same hashes, and returns their count and a way
// to stop.
func (w *table) startClients(clients int, hashes ...uint64) (commits *int, stop func()) {
	commits, stopped := new(int), false
	var next func()
	next = func() {
		*commits++
		if !stopped {
			w.begin(&transfer{hashes: hashes, onEnd: next}, Options{})
		}
	}
	for range clients {
		next()
	}
	return commits, func() { stopped = true }
}

// request has a plain request wait in the other partition. Its verdict is nil until that has ended.
func (w *table) request(a *Access) (verdict **Verdict) {
	verdict = new(*Verdict)
	resume := func(v Verdict) { *verdict = &v }
	if w.parts[1].Admits(a) {
		resume(Proceed)
	} else {
		w.parts[1].Wait(a, w.now+int64(time.Hour), resume)
	}
	return verdict
}

func (w *table) wantVerdict(t *testing.T, verdict **Verdict, want Verdict) time.Duration {
	t.Helper()
	took := w.runUntil(t, func() bool { return *verdict != nil })
	if **verdict != want {
		t.Errorf("verdict %d after %v, want %d", **verdict, took, want)
	}
	return took
}

func TestWholePartitionLockIsGrantedInArrivalOrder(t *testing.T) {
	w := newTable()
	const clients = 50
	var stops []func()
	var counts []*int
	for i := range uint64(clients) { // they queue for the hash 1 only
		commits, stop := w.startClients(1, 2*i, 1)
		counts, stops = append(counts, commits), append(stops, stop)
	}
	w.runUntil(t, func() bool { return *counts[0] > 2 })
	before := *counts[0]
	if took := w.wantVerdict(t, w.request(&Access{}), Proceed); took < 2*time.Second || *counts[0] > before+1 {
		t.Errorf("it has waited %v, for %d transfers of one client", took, *counts[0]-before)
	}
	for _, stop := range stops {
		stop()
	}
	w.wantNoLeftover(t)
}

// leaveIntentInDoubt leaves an intent on the hash 1 without an answer from its home.
func (w *table) leaveIntentInDoubt(t *testing.T) {
	x := w.begin(&transfer{hashes: []uint64{0, 1}}, Options{})
	w.runUntil(t, x.hasEnded)
	w.dropsMessages = true
}

func TestIntentInDoubtHoldsOnlyTheRequestsThatNeedIt(t *testing.T) {
	w := newTable()
	w.leaveIntentInDoubt(t)
	walk := func(hash byte) *Access {
		return &Access{Read: true, Needs: func(effects []byte) bool { return effects[0] == hash }}
	}
	needs, other, whole := w.request(walk(1)), w.request(walk(3)), w.request(&Access{})
	w.wantVerdict(t, other, Proceed)
	w.wantVerdict(t, whole, GiveUp) // it would hold back all transactions
	for _, a := range []*Access{walk(3), {NoKeys: true}, {NoKeys: true, Read: true}, {Locks: []Lock{{Hash: 3, Write: true}}}} {
		if !w.parts[1].Admits(a) {
			t.Errorf("%+v must wait", a)
		}
	}
	if awaited := w.parts[1].Awaited(walk(1)); *needs != nil || len(awaited) != 1 || awaited[0].Partition != 0 {
		t.Errorf("a walk of its key has the verdict %v, and waits for %+v", *needs, awaited)
	}
	w.dropsMessages = false
	w.wantVerdict(t, needs, Proceed)
	w.wantNoLeftover(t)
}

func TestTransactionEndsWithItsClientUnlessItHasItsLocks(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare func(*table)
		commits bool
	}{
		"without a wait":       {func(*table) {}, true},
		"behind a lock":        {func(w *table) { w.leaveIntentInDoubt(t) }, false},
		"during a lost link":   {func(w *table) { w.dropsMessages = true }, false},
		"behind a long queue":  {func(w *table) { _, stop := w.startClients(20, 0, 1); stop() }, false},
		"behind a short queue": {func(w *table) { _, stop := w.startClients(1, 0, 1); stop() }, true},
	} {
		w := newTable()
		tc.prepare(w)
		x := w.begin(&transfer{hashes: []uint64{0, 1}, clientHasLeft: true}, Options{})
		if took := w.runUntil(t, x.hasEnded); x.decided != tc.commits || took > time.Duration(checkInterval)+tickInterval {
			t.Errorf("%s: decided %v after %v", name, x.decided, took)
		}
		w.dropsMessages = false
		w.wantNoLeftover(t)
	}
}

func TestAttemptReturnsTheMemoryOfItsResults(t *testing.T) {
	for limit, want := range map[int]Status{500: Oversized, 1500: Oversized, 2000: Retry} {
		w := newTable()
		w.resultBytes = 1000
		x := w.begin(&transfer{hashes: []uint64{0, 1}}, Options{MaxResults: limit})
		w.wantNoLeftover(t)
		if x.rejection != want {
			t.Errorf("limit %d: rejected with %d", limit, x.rejection)
		}
	}
	w := newTable()
	w.resultBytes = 1000
	w.begin(&transfer{hashes: []uint64{0, 1}}, Options{})
	w.runUntil(t, func() bool { return w.memoryBytes > w.resultBytes })
	w.parts[0].Close()
	w.parts[1].Close()
	if w.memoryBytes != 0 {
		t.Errorf("closed partitions keep %d bytes", w.memoryBytes)
	}
}

func TestRecordsThatKeepExpiringCostOneFurtherAttempt(t *testing.T) {
	w := newTable()
	for _, want := range []int{2, 1, 1} {
		x := w.begin(&transfer{hashes: []uint64{0, 1}, expiring: true}, Options{})
		w.runUntil(t, func() bool { return x.evaluations == want })
		if w.parts[1].Admits(&Access{Read: true, Locks: []Lock{{Hash: 1}}}) {
			t.Error("a read does not wait for the last evaluation")
		}
		w.runUntil(t, x.hasEnded)
		if !x.decided || x.evaluations != want {
			t.Errorf("decided %v after %d evaluations, want %d", x.decided, x.evaluations, want)
		}
	}
	w.wantNoLeftover(t)
}

func TestDecisionWaitsForReadLeasesThatOutlastAnExpiry(t *testing.T) {
	w := newTable()
	w.readLeasesEnd = int64(time.Hour)
	x := w.begin(&transfer{hashes: []uint64{0, 1}, expiring: true, lifetime: time.Second}, Options{})
	w.After(500*time.Millisecond, func() { w.readLeasesEnd = w.now })
	if took := w.runUntil(t, x.hasEnded); took < 500*time.Millisecond || !x.decided || x.evaluations != 1 {
		t.Errorf("decided %v after %v and %d evaluations", x.decided, took, x.evaluations)
	}
	w.wantNoLeftover(t)
}

func TestReservedKeysStayUnchangedUntilTheNextTransaction(t *testing.T) {
	for name, next := range map[string][]uint64{"the same keys": {0, 1}, "fewer": {0}, "more": {0, 1, 2, 3}} {
		w := newTable()
		commits, stop := w.startClients(4, 0, 1)
		o := Options{Reservation: Reservation{7, 300 * time.Millisecond}}
		w.runUntil(t, w.begin(&transfer{hashes: []uint64{0, 1}, writesNothing: true}, o).hasEnded)
		before, x := *commits, &transfer{hashes: next}
		if !w.parts[1].Admits(&Access{Read: true, Locks: []Lock{{Hash: 1}}}) {
			t.Errorf("%s: a read must wait", name)
		}
		w.After(200*time.Millisecond, func() { w.begin(x, o) })
		w.runUntil(t, x.hasEnded)
		if !x.decided || *commits != before {
			t.Errorf("%s: decided %v after %d other transfers", name, x.decided, *commits-before)
		}
		stop()
		w.wantNoLeftover(t)
	}
}

func TestReservationEndsByItself(t *testing.T) {
	for name, tc := range map[string]struct {
		hold, want time.Duration
		renews     bool
	}{
		"its client dies":       {hold: 50 * time.Millisecond, want: 50 * time.Millisecond},
		"it asks for an hour":   {hold: time.Hour, want: MaxReservation},
		"its client renews it":  {hold: 300 * time.Millisecond, want: MaxReservation, renews: true},
		"its client only reads": {},
	} {
		w := newTable()
		var verdict **Verdict
		var reserve func()
		reserve = func() {
			w.begin(&transfer{hashes: []uint64{0, 1}, writesNothing: true, onEnd: func() {
				if verdict == nil {
					verdict = w.request(&Access{Locks: []Lock{{Hash: 1, Write: true}}})
				}
				if tc.renews && *verdict == nil {
					reserve()
				}
			}}, Options{Reservation: Reservation{7, tc.hold}})
		}
		reserve()
		w.runUntil(t, func() bool { return verdict != nil })
		if took := w.wantVerdict(t, verdict, Proceed); (took - tc.want).Abs() > 6*stepTime {
			t.Errorf("%s: a write has waited %v, want %v", name, took, tc.want)
		}
		w.wantNoLeftover(t)
	}
}
