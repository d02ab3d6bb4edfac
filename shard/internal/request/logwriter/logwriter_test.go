package logwriter

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"pegasus/consensus/mutlog"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// driven is a writer whose turns, clock and lane the test controls.
type driven struct {
	*Writer
	t      *testing.T
	fsys   *disk.Mem
	now    int64
	lane   func() // a write that was handed over
	done   bool
	decree proto.Decree
}

var part = proto.GPID{App: 1}

func newDriven(t *testing.T) *driven {
	d := &driven{t: t, fsys: disk.NewMem(1), now: 1}
	d.Writer = New(Config{
		Name: "log", Clock: func() int64 { return d.now }, Done: func() { d.done = true },
		Recent: func() int64 { return d.now },
		Submit: func(job func()) error { d.lane = job; return nil },
	})
	var err error
	d.Log, _, err = mutlog.Open(d.fsys, "/log", mutlog.Options{
		SegmentSize: 4 << 20, MaxPending: 2 << 20, MaxRecord: 1 << 20, MaxPartitions: 16,
	}, func(mutlog.Record) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	d.append(1)
	if err := d.Drain(nil); err != nil { // it has a segment now
		t.Fatal(err)
	}
	return d
}

func (d *driven) append(size int) {
	d.t.Helper()
	d.decree++
	rec := mutlog.Record{GPID: part, Ballot: 1, Decree: d.decree, Payload: []byte(strings.Repeat("v", size))}
	if err := d.Append(&rec); err != nil {
		d.t.Fatal(err)
	}
}

// end takes back a write that took so long.
func (d *driven) end(took time.Duration) Result {
	d.t.Helper()
	if write := d.lane; write != nil {
		d.lane = nil
		write()
	}
	if !d.done {
		d.t.Fatal("no write is over")
	}
	d.done, d.took = false, took
	r := d.Finish()
	if !errors.Is(r.Err, mutlog.ErrNoSpace) {
		d.Notify(r.Err)
	}
	return r
}

// Records that are appended during a write share the next one.
func TestGroupCommit(t *testing.T) {
	d := newDriven(t)
	d.Start()
	if d.lane != nil {
		t.Fatal("a write without records was started")
	}
	for range 3 {
		d.append(1)
		d.Start()
	}
	if r := d.end(0); r.Err != nil || r.Records != 1 {
		t.Errorf("first write: %+v", r)
	}
	d.Start()
	if r := d.end(0); r.Err != nil || r.Records != 2 || len(r.Moved) != 1 || r.Moved[0].Decree != d.decree {
		t.Errorf("second write: %+v", r)
	}
}

// The usual duration follows the median, regardless of outliers.
func TestUsual(t *testing.T) {
	var w Writer
	for i := range 1000 {
		w.took = 300 * time.Microsecond
		if i%20 == 0 {
			w.took = 25 * time.Millisecond
		}
		w.noteUsual()
		if i >= 100 && (w.usual < int64(250*time.Microsecond) || w.usual > int64(350*time.Microsecond)) {
			t.Fatalf("usual is %v after %d writes", time.Duration(w.usual), i+1)
		}
	}
	for range 100 {
		w.took = 2 * time.Millisecond
		w.noteUsual()
	}
	if w.usual < maxHold {
		t.Errorf("usual is %v after 100 writes of %v", time.Duration(w.usual), w.took)
	}
}

// Mutations are held while a short write is under way.
func TestShouldHold(t *testing.T) {
	d := newDriven(t)
	d.append(1)
	if d.ShouldHold() || d.Busy() {
		t.Error("held for nothing")
	}
	d.Start()
	if !d.ShouldHold() || !d.Busy() {
		t.Error("not held while the log writes")
	}
	d.usual = maxHold
	if d.ShouldHold() {
		t.Error("held where writes take long")
	}
	d.usual = 0
	d.end(0)
	if d.ShouldHold() || d.Busy() {
		t.Error("held when it is over")
	}
}

func TestWhenDurable(t *testing.T) {
	d := newDriven(t)
	var told []string
	wait := func(what string) {
		d.WhenDurable(func(err error) {
			if err != nil {
				what += ": " + err.Error()
			}
			told = append(told, what)
		})
	}
	want := func(all string) {
		t.Helper()
		if got := strings.Join(told, " "); got != all {
			t.Errorf("told %q, want %q", got, all)
		}
	}
	wait("idle")
	want("idle")
	d.append(1)
	wait("appended") // has it written
	wait("written")
	d.append(1)
	wait("behind")
	want("idle")
	d.end(0)
	want("idle appended written")
	d.Start()
	d.end(0)
	want("idle appended written behind")
}

// A failed write also drops the later records of its partitions.
func TestFailedWriteFailsTheCallbacksOfLaterRecords(t *testing.T) {
	d := newDriven(t)
	d.fsys.Inject(disk.Fault{Op: disk.OpWrite, Glob: "*.log", Times: 1, Err: syscall.EIO})
	d.append(1)
	d.Start()
	d.append(1)
	var got error
	d.WhenDurable(func(err error) { got = err })
	d.end(0)
	if !errors.Is(got, syscall.EIO) {
		t.Errorf("the callback got %v", got)
	}
}

func TestCallbackMayWaitForTheNextWrite(t *testing.T) {
	d := newDriven(t)
	calls := 0
	d.append(1)
	d.WhenDurable(func(error) {
		d.append(1)
		d.WhenDurable(func(error) { calls++ })
	})
	for want := range 2 {
		d.end(0)
		if calls != want {
			t.Errorf("%d calls after %d writes", calls, want+1)
		}
	}
}

// A write that meets a full disk waits, with its callbacks, and is retried first.
func TestNoSpace(t *testing.T) {
	d := newDriven(t)
	told := false
	d.append(1)
	d.fsys.Inject(disk.Fault{Op: disk.OpWrite, Glob: "*.log", Times: 1, Err: syscall.ENOSPC})
	d.WhenDurable(func(error) { told = true })
	if r := d.end(0); !errors.Is(r.Err, mutlog.ErrNoSpace) || !d.NoSpace() || d.Busy() || told {
		t.Fatalf("%v, told %v", r.Err, told)
	}
	d.Start()
	if d.lane != nil {
		t.Error("the write is retried at once")
	}
	d.Retry()
	if d.lane == nil {
		t.Fatal("it is not tried again")
	}
	if r := d.end(0); r.Err != nil || !told || d.NoSpace() {
		t.Errorf("%v, told %v", r.Err, told)
	}
}
