package redis

import (
	"strings"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/rrdb"
)

// A member moves between two sets at every access of a read in a lane, which must still find it in
// exactly one of them.
func TestReadSeesOneSnapshot(t *testing.T) {
	b := newBench(t)
	interfere := false
	from, to := "{t}a", "{t}b"
	b.store = mem.New(mem.Options{Fail: func(mem.Op) error {
		if interfere {
			interfere = false
			b.do("smove " + from + " " + to + " m")
			from, to, interfere = to, from, true
		}
		return nil
	}})
	b.do("sadd {t}a m x")
	b.do("sadd {t}b y")
	for lines, want := range map[string]string{
		"sinter {t}a {t}b":                   "*0",
		"sunion {t}a {t}b; sinter {t}a {t}b": "*2 *3 $1 m $1 x $1 y *0",
		"scard {t}a; scard {t}b; scard {t}a": "*3 :2 :1 :2",
		"exists {t}a; sadd {t}a z":           "*2 :1 -" + readOnly,
	} {
		b.do("smove {t}b {t}a m")
		from, to = "{t}a", "{t}b"
		commands := strings.Split(lines, "; ")
		r, err := NewRead(b.store, b.store, &b.env, request(t, len(commands) > 1, commands...).AppendArgs(nil))
		if err != nil {
			t.Fatal(err)
		}
		interfere = true
		state, err := r.Run(engine.TierAll, engine.SliceLimit{})
		interfere = false
		if got := shown(string(r.(*read).work.Out.B)); state != rrdb.Done || got != want {
			t.Errorf("%s: %s (%v), want %s", lines, got, err, want)
		}
		r.Close()
	}
}

// A script that left the loop for a cold record must not keep a worker for short reads.
func TestLongScriptOutgrowsItsTrial(t *testing.T) {
	b := newBench(t)
	r, err := NewRead(b.store, b.store, &b.env, request(t, false, `eval_ro "while true do end" 1 k`).AppendArgs(nil))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	slice := engine.SliceLimit{MaxTime: time.Millisecond}
	if state, err := r.Run(engine.TierAll, slice); state != rrdb.WouldBlock || !r.(*read).Heavy() {
		t.Fatalf("after the trial: state %v, %v, heavy=%v", state, err, r.(*read).Heavy())
	}
	polls := 0
	r.(Cancellable).CancelIf(func() bool { polls++; return true })
	if state, err := r.Run(engine.TierAll, slice); state != rrdb.Done || polls != 1 {
		t.Errorf("a cancelled script: state %v, %v, %d polls", state, err, polls)
	}
}
