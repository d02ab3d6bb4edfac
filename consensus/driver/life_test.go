package driver

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// opened is a replica in service.
func opened() *Life {
	l := New()
	l.End("")
	return &l
}

// How conflicting requests are resolved.
func TestWhoWins(t *testing.T) {
	begun := func(l *Life, task Task) {
		t.Helper()
		if l.Ready() != task || !l.Begin(task) {
			t.Errorf("task %d does not begin: %+v", task, *l)
		}
	}
	is := func(l *Life, want State, task Task) {
		t.Helper()
		if l.State() != want || l.Doing() != task {
			t.Errorf("%+v, want state %d and task %d", *l, want, task)
		}
	}

	l := opened() // Close has priority, and cancels the other waiting tasks
	l.Enter()
	l.Want(Move)
	l.Want(Install)
	if l.Ready() != None {
		t.Errorf("a task begins while the store is in use: %+v", *l)
	}
	l.Close()
	if l.Enter() || l.Want(Install) || l.Waits(Move) || l.Waits(Install) {
		t.Errorf("it closes, and something else begins: %+v", *l)
	}
	l.Leave()
	begun(l, Close)
	l.End("")
	is(l, Gone, None)

	l = opened() // Install has priority over Move, which may follow it
	l.Want(Move)
	l.Want(Install)
	begun(l, Install)
	is(l, Replacing, Install)
	l.End("")
	begun(l, Move)

	l.Close() // the running task continues, and the replica closes after it in any case
	is(l, Closing, Move)
	if l.Fail("a scratch") || l.End("") {
		t.Errorf("a replica that closes fails: %+v", *l)
	}
	begun(l, Close)
	if !l.End("no space") || l.Reason() != "no space" { // except by an error in closing
		t.Errorf("closing failed: %+v", *l)
	}
	is(l, Failed, None)
	if l.Close() || l.Ready() != None { // and stays until it is set aside
		t.Errorf("a failed replica closes: %+v", *l)
	}
	if !l.Begin(Salvage) || l.Begin(SetAside) {
		t.Errorf("two tasks at a time: %+v", *l)
	}
	l.End("")
	if !l.Begin(SetAside) || l.End("a scratch") || l.Reason() != "no space" || !l.Begin(SetAside) || l.End("") {
		t.Errorf("not set aside: %+v", *l)
	}
	is(l, Gone, None)

	late := New() // a replica that needs its log does not close before it has read it
	late.Turn(Recover)
	if late.Close() || !late.Suspend() || late.Busy() || late.Close() || !late.Resume() {
		t.Errorf("closed without its log: %+v", late)
	}
	late.Turn(Load)
	if !late.Close() || late.Suspend() || late.End("") {
		t.Errorf("does not close: %+v", late)
	}
	begun(&late, Close)
	late.End("")

	l = opened() // without a store there is nothing to close
	l.Want(Install)
	for l.Begin(Install); l.Step() != SwapStore; {
		l.Did("")
	}
	l.Close()
	l.Did("a scratch")
	if l.Ready() != Close || !l.Begin(Close) {
		t.Errorf("it does not close: %+v", *l)
	}
	is(l, Gone, None)

	l = opened() // closing ends the wait for disk space
	l.Want(Install)
	l.Begin(Install)
	if !l.Suspend() || !l.Fail("a scratch") || l.Resume() || !l.Begin(SetAside) {
		t.Errorf("it goes on with its checkpoint: %+v", *l)
	}
}

// server is a minimal driver.
type server struct {
	Life
	users int
	store bool // open
}

// goOn begins what is ready, as after every event.
func (s *server) goOn() error {
	if t := s.Ready(); t != None {
		if !s.Begin(t) {
			return fmt.Errorf("task %d was ready, and does not begin", t)
		}
		if s.users > 0 || s.Ready() != None {
			return fmt.Errorf("task %d begins beside something else", t)
		}
	}
	if step := s.Step(); step == SwapStore || step == PlaceCopy || step == ShutStore || step == PutAway {
		s.store = false
	}
	return nil
}

// step applies a random event, if the state allows it.
func (s *server) step(what int, well bool) error {
	reason := "a scratch"
	if well {
		reason = ""
	}
	was, task := s.State(), s.Doing()
	switch what {
	case 0, 1, 2:
		if !s.Enter() {
			break
		}
		s.users++
		if !s.store || was >= Closing && was != Failed || task != None && task != Salvage {
			return fmt.Errorf("a store that is not open is used")
		}
	case 3, 4, 5:
		if s.users > 0 {
			s.users--
			s.Leave()
		}
	case 6, 7:
		s.Want(Move + Task(what-6))
	case 8:
		s.Drop(Move)
	case 9:
		s.Close()
		if was == Open && s.State() != Closing {
			return fmt.Errorf("it does not close")
		}
	case 10:
		s.Fail(reason)
	case 11:
		s.Turn(Load + Task(s.users%5))
		s.store = s.store || s.Doing() == TakeBack
	case 12:
		if task != None && !s.resting {
			s.Suspend()
		}
	case 13:
		s.Resume()
	case 14, 15:
		if t := SetAside + Task(what-14); s.Begin(t) {
			if s.users > 0 || task != None || was != Failed {
				return fmt.Errorf("task %d begins beside something else", t)
			}
		}
	default:
		if task != None && !s.resting {
			s.Did(reason)
			if s.Doing() == None {
				s.store = s.store || well && (task <= TakeBack || task == Move || task == Install)
			}
		}
	}
	return s.goOn()
}

// For any order of events: a closed store is never used, no task runs beside another task or a
// user, and a closing replica closes once its users have left.
func TestAnyOrder(t *testing.T) {
	ends := map[State]int{}
	for seed := range uint64(20000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		s := server{Life: New()}
		var told []string
		check := func(err error) {
			if err != nil {
				t.Fatalf("seed %d: %v: %+v\n%v", seed, err, s, told)
			}
		}
		for range 5 + rng.IntN(60) {
			what, well := rng.IntN(20), rng.IntN(4) > 0
			told = append(told, fmt.Sprint(what, well))
			check(s.step(what, well))
		}
		closes := s.State() == Closing
		for s.users > 0 {
			check(s.step(3, true))
		}
		for s.Resume(); s.Doing() != None; {
			check(s.step(16, true))
		}
		ends[s.State()]++
		if closes && s.State() != Gone || s.State() == Closing || s.State() == Replacing || s.Busy() {
			t.Fatalf("seed %d: never ends: %+v\n%v", seed, s, told)
		}
	}
	for _, end := range []State{Open, Failed, Gone} {
		if ends[end] < 100 {
			t.Errorf("%d replicas ended in state %d", ends[end], end)
		}
	}
}
