package core

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"pegasus/metasvc/core/backup"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// repeatWorld is a succession of leaders whose journal and tasks advance when the test says so.
type repeatWorld struct {
	t        rapid.TB
	c        *Core
	now      Now
	proposed []Proposed
	tasks    []AsyncTask
	attempts []proto.RequestID            // by token
	answers  map[proto.RequestID][]string // without ERR_TIMEOUT
	answered int
	applied  map[proto.RequestID]int // entries that changed the state
}

func newRepeatWorld(t rapid.TB) *repeatWorld {
	w := &repeatWorld{t: t, now: Now{Unix: 1_800_000_000}, answers: map[proto.RequestID][]string{}, applied: map[proto.RequestID]int{}}
	s := state.New()
	for _, body := range []state.Body{
		&state.RaiseVersion{To: clusterversion.StampOf(clusterversion.AdminRequestIDs)},
		&state.RegisterNode{Node: state.Node{ID: nodeID(1), Address: proto.NewHostPort("n1", 1)}},
	} {
		s.Apply(&state.Command{Body: body}, new(state.Delta))
	}
	w.start(s)
	return w
}

// start makes a new process the leader, from a snapshot of s.
func (w *repeatWorld) start(s *state.State) {
	restored, err := state.ReadSnapshot(s.AppendSnapshot(nil))
	if err != nil {
		w.t.Fatal(err)
	}
	opt := testOptions()
	opt.Origin, opt.Backups.Providers = uint64(w.now.Mono), map[string]backup.Provider{"local": {}}
	w.c, w.tasks = New(opt), nil
	w.step(Restored{State: restored})
	w.step(Leadership{Role: Leading})
}

// failOver leaves the proposals in the queue, as if the journal committed them under the successor.
func (w *repeatWorld) failOver() {
	w.step(Leadership{Role: Following})
	w.start(w.c.st)
}

func (w *repeatWorld) step(ev Event) {
	var out Effects
	w.now.Mono++
	if err := w.c.Step(w.now, ev, &out); err != nil {
		w.t.Fatal(err)
	}
	w.proposed, w.tasks = append(w.proposed, out.Propose...), append(w.tasks, out.Tasks...)
	for _, r := range out.Reply {
		w.answered++
		if r.Err == proto.ErrTimeout {
			continue
		}
		body := r.Body
		if a, ok := body.(*AdminResponse); ok && len(a.Jobs) > 0 { // the job's progress is the current one
			body = a.Jobs[0].ID
		}
		text, err := json.Marshal(body)
		if err != nil {
			w.t.Fatal(err)
		}
		id := w.attempts[r.Token]
		w.answers[id] = append(w.answers[id], fmt.Sprintf("%v %s", r.Err, text))
	}
}

func (w *repeatWorld) send(id proto.RequestID, args any) {
	w.attempts = append(w.attempts, id)
	w.step(Request{Token: uint64(len(w.attempts) - 1), Args: args, ID: id})
}

func (w *repeatWorld) commit() {
	if len(w.proposed) == 0 {
		return
	}
	data, revision := w.proposed[0].Data, w.c.st.Revision()
	w.proposed = w.proposed[1:]
	w.step(Committed{Data: data})
	if cmd, _ := state.ParseCommand(data); !cmd.ID.IsZero() && w.c.st.Revision() != revision {
		if w.applied[cmd.ID]++; w.applied[cmd.ID] > 1 {
			w.t.Fatalf("%T of request %d is applied twice", cmd.Body, cmd.ID.Random)
		}
	}
}

func (w *repeatWorld) finishTask() {
	if len(w.tasks) > 0 {
		task := w.tasks[0]
		w.tasks = w.tasks[1:]
		w.step(TaskDone{ID: task.ID})
	}
}

// check finishes all work. Each attempt must have been answered, and those of a request alike.
func (w *repeatWorld) check() {
	for len(w.proposed)+len(w.tasks) > 0 {
		w.commit()
		w.finishTask()
	}
	if w.answered != len(w.attempts) || len(w.c.repeats) > 0 {
		w.t.Fatalf("%d of %d attempts are answered, and %d requests in progress", w.answered, len(w.attempts), len(w.c.repeats))
	}
	for id, answers := range w.answers {
		if _, settled := w.c.st.Receipt(id); !settled {
			w.t.Fatalf("request %d has the answer %s but no receipt", id.Random, answers[0])
		}
		for _, a := range answers {
			if a != answers[0] {
				w.t.Fatalf("request %d has the answers %s and %s", id.Random, answers[0], a)
			}
		}
	}
}

// An operation that answers without its waiter fails here.
func TestEveryChangeLeavesAReceipt(t *testing.T) {
	for _, op := range byArgs {
		if op.reads {
			continue
		}
		t.Run(op.args.String(), func(t *testing.T) {
			w, id, args := newRepeatWorld(t), proto.RequestID{Random: 1}, reflect.New(op.args.Elem()).Interface()
			w.send(id, args)
			w.send(id, args)
			w.check()
			w.failOver()
			w.send(id, args)
			if len(w.proposed)+len(w.tasks) > 0 || len(w.answers[id]) != 3 {
				t.Errorf("a repeat causes %d proposals and %d tasks; the answers are %v", len(w.proposed), len(w.tasks), w.answers[id])
			}
			w.check()
		})
	}
}

func drawChange(t *rapid.T) any {
	names := rapid.SampledFrom([]string{"a", "b"})
	name, small := names.Draw(t, "table"), rapid.Int32Range(1, 4).Draw(t, "number")
	create := proto.CreateAppOptions{PartitionCount: 1, ReplicaCount: 1, AppType: "pegasus", IsStateful: true}
	return rapid.SampledFrom([]any{
		&proto.CreateAppRequest{AppName: name, Options: create},
		&proto.DropAppRequest{AppName: name},
		&proto.RenameAppRequest{OldAppName: name, NewAppName: names.Draw(t, "new name")},
		&backup.Request{Provider: "local", Tables: []string{name}},
		&proto.StartPartitionSplitRequest{AppName: name, NewPartitionCount: 2},
		&proto.StartAppManualCompactRequest{AppName: name},
		&proto.SetAtomicIdempotentRequest{AppName: name, AtomicIdempotent: small > 2},
		&proto.MetaControlRequest{Level: []proto.MetaFunctionLevel{proto.LevelSteady, proto.LevelLively}[small%2]},
		&JobRequest{ID: int64(small), Action: "cancel"},
	}).Draw(t, "change")
}

func TestRepeatsAtRandomMomentsGetTheFirstAnswer(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newRepeatWorld(t)
		var requests []Request
		begin := func(t *rapid.T) {
			r := Request{Args: drawChange(t), ID: proto.RequestID{Random: int64(len(requests) + 1), After: w.c.st.Receipts()}}
			requests = append(requests, r)
			w.send(r.ID, r.Args)
		}
		begin(t)
		t.Repeat(map[string]func(*rapid.T){
			"begin": begin,
			"repeat": func(t *rapid.T) {
				r := rapid.SampledFrom(requests).Draw(t, "request")
				w.send(r.ID, r.Args)
			},
			"commit": func(*rapid.T) { w.commit() },
			"task":   func(*rapid.T) { w.finishTask() },
			"fail over": func(t *rapid.T) {
				w.proposed = w.proposed[:rapid.IntRange(0, len(w.proposed)).Draw(t, "surviving proposals")]
				w.failOver()
			},
		})
		for _, r := range requests {
			w.send(r.ID, r.Args)
		}
		w.check()
	})
}

func TestRequestIDIsRefusedBeforeItsClusterVersion(t *testing.T) {
	w, id := newRepeatWorld(t), proto.RequestID{Random: 1}
	w.start(state.New())
	w.proposed = nil
	w.send(id, &OptionRequest{Key: state.OptInTurn, Value: "true"})
	if got := w.answers[id]; len(w.proposed) > 0 || len(got) != 1 || got[0] != "ERR_EXPIRED null" {
		t.Errorf("%d proposals and the answers %q", len(w.proposed), got)
	}
}
