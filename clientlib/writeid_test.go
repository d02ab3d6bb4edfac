package clientlib_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// attemptLog records the IDs of the writes that reach a cluster.
type attemptLog struct {
	mu  sync.Mutex
	ids []proto.WriteID
}

// writeRule decides the fate of the nth attempt of any write, counted from 0.
type writeRule func(n int, id proto.WriteID) (clienttest.Action, proto.ErrCode)

func logAttempts(c *clienttest.Cluster, rule writeRule) *attemptLog {
	log := &attemptLog{}
	c.SetRule(func(_ int, req *proto.Request) (clienttest.Action, proto.ErrCode) {
		if !req.Code.IsWrite() {
			return clienttest.Serve, proto.ErrOK
		}
		log.mu.Lock()
		defer log.mu.Unlock()
		log.ids = append(log.ids, req.ID)
		return rule(len(log.ids)-1, req.ID)
	})
	return log
}

func (l *attemptLog) all() []proto.WriteID {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.ids)
}

func (l *attemptLog) await(t *testing.T, n int) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprint(n, " attempts"), func() bool { return len(l.all()) >= n })
}

// onFirst applies an action to the first attempt, and answers the others with a code.
func onFirst(action clienttest.Action, then proto.ErrCode) writeRule {
	return func(n int, _ proto.WriteID) (clienttest.Action, proto.ErrCode) {
		if n == 0 {
			return action, proto.ErrOK
		}
		return clienttest.Serve, then
	}
}

var patientOptions = clientlib.Options{Timeout: time.Minute}

func TestEveryKindOfWriteRecoversItsLostReply(t *testing.T) {
	c := clienttest.New(t, 1, 2, 4)
	_, table := dial(t, c, patientOptions)
	ctx := patient(t)
	logAttempts(c, func(_ int, id proto.WriteID) (clienttest.Action, proto.ErrCode) {
		if id.Repeat {
			return clienttest.Serve, proto.ErrOK
		}
		return clienttest.LoseReply, proto.ErrOK
	})
	keys := [][]byte{b("a"), b("b")}
	if err := errors.Join(table.Set(ctx, b("h"), nil, b("v")), table.Del(ctx, b("h"), nil),
		table.MultiSet(ctx, b("h"), keys, keys), table.MultiDel(ctx, b("h"), keys)); err != nil {
		t.Error(err)
	}
	if r, err := table.CheckAndSet(ctx, b("lock"), nil, clientlib.CheckTypeValueNotExist, nil, nil, b("mine"), nil); err != nil || !r.SetSucceed {
		t.Errorf("check and set: %+v, %v", r, err)
	}
	if r, err := table.CheckAndMutate(ctx, b("lock"), nil, clientlib.CheckTypeValueExist, nil, []clientlib.Mutation{{Del: true}}, nil); err != nil || !r.MutateSucceed {
		t.Errorf("check and mutate: %+v, %v", r, err)
	}
	if n, err := table.Incr(ctx, b("n"), nil, 1); err != nil || n != 1 {
		t.Errorf("incr: %d, %v", n, err)
	}
	if n, err := table.Async().Incr(b("n"), nil, 1).Wait(ctx); err != nil || n != 2 {
		t.Errorf("future: %d, %v", n, err)
	}
	batch := table.NewBatch()
	for range 20 {
		batch.Incr(b("n"), nil, 1)
	}
	if err := batch.Commit(ctx); err != nil || value(t, table, "n") != "22" {
		t.Errorf("batch: %s, %v", value(t, table, "n"), err)
	}
}

func TestReusedCallGetsNewID(t *testing.T) {
	c := clienttest.New(t, 1, 1, 1)
	_, table := dial(t, c, patientOptions)
	log := logAttempts(c, onFirst(clienttest.LoseReply, proto.ErrOK))
	incr, ended := proto.IncrRequest{Key: b("\x00\x01n"), Increment: 1}, make(chan error)
	call := &clientlib.Call{Code: proto.CodeIncr, Args: incr.AppendArgs(nil), OnDone: func(c *clientlib.Call) { ended <- c.Err }}
	for range 2 {
		table.Do(call)
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
	}
	ids := log.all()
	first, last := ids[0], ids[len(ids)-1]
	repeat := first
	repeat.Repeat = true
	if first.Repeat || ids[1] != repeat || last.Seq != 2 || last.Acked != 1 || last.Repeat || value(t, table, "n") != "2" {
		t.Errorf("attempts %+v, counter %s", ids, value(t, table, "n"))
	}
}

func TestWriteFollowsPartitionFromSilentPrimary(t *testing.T) {
	t.Parallel()
	for name, split := range map[string]bool{"failover": false, "failover and split": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := clienttest.New(t, 1, 2, 1)
			client, table := dial(t, c, patientOptions)
			log := logAttempts(c, onFirst(clienttest.WithholdReply, proto.ErrOK))
			key := keyOf(1, 2)
			begun := time.Now()
			f := table.Async().Incr(key, nil, 1)
			log.await(t, 1)
			c.Move(0, 1)
			if split {
				c.Split()
			}
			if _, err := client.OpenTable(patient(t), c.Table); err != nil {
				t.Fatal(err)
			}
			if n, err := f.Wait(patient(t)); err != nil || n != 1 || value(t, table, string(key)) != "1" {
				t.Errorf("incr: %d, %v", n, err)
			}
			if took := time.Since(begun); took < route.SuspectAfter {
				t.Errorf("the old primary had only %v to answer", took)
			}
		})
	}
}

func TestWriteInDoubtEndsWithUnknownOutcome(t *testing.T) {
	type scene struct {
		cluster *clienttest.Cluster
		client  *clientlib.Client
		cancel  func()
	}
	for _, tc := range []struct {
		name    string
		refusal proto.ErrCode // of every repeat
		end     func(scene)
		cause   error
	}{
		{"cancellation", proto.ErrInvalidState, func(s scene) { s.cancel() }, context.Canceled},
		{"Close", proto.ErrInvalidState, func(s scene) { _ = s.client.Close() }, clientlib.ErrClosed},
		{"dropped table", proto.ErrInvalidState, func(s scene) { s.cluster.DropTable() }, clientlib.ErrNoTable},
		{"replaced table", proto.ErrInvalidState, func(s scene) { s.cluster.CreateTable() }, clientlib.ErrTableReplaced},
		{"cluster without IDs", proto.ErrInvalidState, func(s scene) { s.cluster.DisableWriteIDs() }, clientlib.ErrSessionReset},
		{"denied repeat", proto.ErrACLDeny, func(scene) {}, proto.ErrACLDeny},
		{"full disk", proto.ErrDiskInsufficient, func(scene) {}, proto.ErrDiskInsufficient},
		{"missing receipt", proto.ErrExpired, func(scene) {}, proto.ErrExpired},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := clienttest.New(t, 1, 1, 1)
			client, table := dial(t, c, patientOptions)
			log := logAttempts(c, onFirst(clienttest.LoseReply, tc.refusal))
			ctx, cancel := context.WithCancel(patient(t))
			defer cancel()
			f := table.Async().Incr(b("n"), nil, 1)
			log.await(t, 2)
			tc.end(scene{c, client, cancel})
			_, err := f.Wait(ctx)
			oneClass(t, "incr", err, clientlib.ErrUnknownOutcome)
			if !errors.Is(err, tc.cause) {
				t.Errorf("%v, want the cause %v", err, tc.cause)
			}
			if ids := log.all(); slices.ContainsFunc(ids[1:], func(id proto.WriteID) bool { return !id.Repeat }) {
				t.Errorf("the write was sent as a new one: %+v", ids)
			}
		})
	}
}

func TestTimedOutWriteInDoubtIsAcknowledged(t *testing.T) {
	c := clienttest.New(t, 1, 1, 1)
	_, table := dial(t, c, patientOptions)
	var retries atomic.Bool
	log := logAttempts(c, func(n int, id proto.WriteID) (clienttest.Action, proto.ErrCode) {
		if id.Seq > 1 {
			return clienttest.Serve, proto.ErrOK
		}
		retries.Store(n > 0)
		return onFirst(clienttest.LoseReply, proto.ErrInvalidState)(n, id)
	})
	_, err := table.Incr(dueWhen(patient(t), retries.Load), b("n"), nil, 1)
	oneClass(t, "incr", err, clientlib.ErrUnknownOutcome)
	if !errors.Is(err, clientlib.ErrTimeout) {
		t.Error(err)
	}
	set(t, table, "n", "5")
	if ids := log.all(); ids[len(ids)-1].Acked != 1 {
		t.Errorf("attempts: %+v", ids)
	}
}

func TestRefusedWriteGetsNewIDAtReplacedTable(t *testing.T) {
	c := clienttest.New(t, 1, 1, 1)
	_, table := dial(t, c, patientOptions)
	var old uint64
	log := logAttempts(c, func(n int, id proto.WriteID) (clienttest.Action, proto.ErrCode) {
		if n == 0 || id.Client == old {
			old = id.Client
			return clienttest.Serve, proto.ErrInvalidState
		}
		return clienttest.Serve, proto.ErrOK
	})
	f := table.Async().Incr(b("n"), nil, 1)
	log.await(t, 1)
	c.CreateTable()
	if n, err := f.Wait(patient(t)); err != nil || n != 1 {
		t.Errorf("incr: %d, %v", n, err)
	}
}

func TestExpiredIDFallsBackToPlainWrite(t *testing.T) {
	t.Parallel()
	c := clienttest.New(t, 1, 1, 1)
	_, table := dial(t, c, patientOptions)
	before := asked(c)
	log := logAttempts(c, func(n int, _ proto.WriteID) (clienttest.Action, proto.ErrCode) {
		if n == 0 {
			return clienttest.Serve, proto.ErrExpired
		}
		return clienttest.Serve, proto.ErrOK
	})
	if n, err := table.Incr(patient(t), b("n"), nil, 1); err != nil || n != 1 || !log.all()[1].IsZero() {
		t.Fatalf("incr: %d, %v, attempts %+v", n, err, log.all())
	}
	testenv.Eventually(t, "a query for the cluster time", func() bool { return asked(c) > before })
	testenv.Eventually(t, "a write with an ID", func() bool {
		set(t, table, "k", "v")
		ids := log.all()
		return ids[len(ids)-1].Acked == 1
	})
}

func TestWriteWithoutIDIsNotRepeated(t *testing.T) {
	c := clienttest.New(t, 1, 1, 1)
	c.DisableWriteIDs()
	_, table := dial(t, c, patientOptions)
	log := logAttempts(c, onFirst(clienttest.LoseReply, proto.ErrOK))
	_, err := table.Incr(patient(t), b("n"), nil, 1)
	oneClass(t, "incr", err, clientlib.ErrUnknownOutcome)
	if ids := log.all(); len(ids) != 1 || !ids[0].IsZero() {
		t.Errorf("attempts: %+v", ids)
	}
}

// The connection breaks before any of the pipelined writes is executed. The new primary then
// refuses some repeats, as a primary does that is not ready yet.
func TestRepeatsKeepTheOrderOfAKey(t *testing.T) {
	const writes = 200
	c := clienttest.New(t, 1, 2, 1)
	_, table := dial(t, c, patientOptions)
	set(t, table, "n", "0")
	log := logAttempts(c, func(n int, _ proto.WriteID) (clienttest.Action, proto.ErrCode) {
		switch {
		case n < writes:
			return clienttest.WithholdReply, proto.ErrInvalidState
		case n == writes, n == writes+50, n == 3*writes:
			return clienttest.Serve, proto.ErrInvalidState
		}
		return clienttest.Serve, proto.ErrOK
	})
	var futures []*clientlib.Future[int64]
	for range writes {
		futures = append(futures, table.Async().Incr(b("n"), nil, 1))
	}
	log.await(t, writes)
	c.Move(0, 1)
	c.Kill(0)
	log.await(t, writes+1)
	futures = append(futures, table.Async().Incr(b("n"), nil, 1))
	for i, f := range futures {
		if n, err := f.Wait(patient(t)); err != nil || n != int64(i+1) {
			t.Fatalf("increment %d returned %d, %v", i+1, n, err)
		}
	}
}

func TestCountersStayExactWhileConnectionsBreak(t *testing.T) {
	const writers, each = 16, 100
	c := clienttest.New(t, 1, 2, 2)
	_, table := dial(t, c, clientlib.Options{Timeout: time.Minute, Pipeline: 4})
	logAttempts(c, func(n int, _ proto.WriteID) (clienttest.Action, proto.ErrCode) {
		if n%97 == 0 {
			return clienttest.LoseReply, proto.ErrOK
		}
		return clienttest.Serve, proto.ErrOK
	})
	ctx := patient(t)
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for range each {
				if _, err := table.Incr(ctx, b(strconv.Itoa(w%4)), nil, 1); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	for key := range 4 {
		if got := value(t, table, strconv.Itoa(key)); got != strconv.Itoa(writers*each/4) {
			t.Errorf("counter %d is %s", key, got)
		}
	}
}

// Writes that wait for a repeat must fill the pipeline, or a producer would never be slowed down.
func TestHeldWritesFillThePipeline(t *testing.T) {
	const pipeline = 8
	c := clienttest.New(t, 1, 1, 1)
	lost, repeat := make(chan struct{}), make(chan struct{})
	delayRepeat := sync.OnceFunc(func() { close(lost); <-repeat })
	_, table := dial(t, c, clientlib.Options{Timeout: time.Minute, Pipeline: pipeline, Observer: observer(func(e clientlib.Event) {
		if e.Kind == clientlib.EventRetry && e.Op == proto.CodeIncr {
			delayRepeat()
		}
	})})
	logAttempts(c, onFirst(clienttest.LoseReply, proto.ErrOK))
	incr := proto.IncrRequest{Key: b("\x00\x01n"), Increment: 1}
	ended := make(chan error, 4*pipeline)
	// fill starts twice as many writes as fit, and returns how many have not ended.
	fill := func() int {
		for range 2 * pipeline {
			table.Do(&clientlib.Call{Code: proto.CodeIncr, Hash: proto.KeyHash(b("n")), Args: incr.AppendArgs(nil),
				OnDone: func(c *clientlib.Call) { ended <- c.Err }})
		}
		refused := len(ended)
		for range refused {
			if err := <-ended; !errors.Is(err, clientlib.ErrPipelineFull) {
				t.Errorf("a write ended with %v", err)
			}
		}
		return 2*pipeline - refused
	}
	first := table.Async().Incr(b("n"), nil, 1)
	<-lost
	value(t, table, "n") // connects again
	held := fill()
	close(repeat)
	if n, err := first.Wait(patient(t)); err != nil || n != 1 || held != pipeline {
		t.Fatalf("incr: %d, %v, with %d writes held", n, err, held)
	}
	for range held {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
	c.SetRule(func(int, *proto.Request) (clienttest.Action, proto.ErrCode) { return clienttest.Ignore, proto.ErrOK })
	if n := fill(); n != pipeline {
		t.Errorf("after the recovery there is room for %d writes", n)
	}
}

// A reopened replica refuses all IDs. New writes start while the refused ones are sent again.
func TestExpiredIDsKeepTheOrderOfAKey(t *testing.T) {
	const writes = 100
	c := clienttest.New(t, 1, 1, 1)
	retried := make(chan struct{})
	signal := sync.OnceFunc(func() { close(retried) })
	o := patientOptions
	o.Observer = observer(func(e clientlib.Event) {
		if e.Kind == clientlib.EventRetry {
			signal()
		}
	})
	_, table := dial(t, c, o)
	set(t, table, "n", "0")
	log := logAttempts(c, func(n int, id proto.WriteID) (clienttest.Action, proto.ErrCode) {
		switch {
		case id.IsZero():
			return clienttest.Serve, proto.ErrOK
		case n < writes-1:
			return clienttest.Hold, proto.ErrExpired
		}
		return clienttest.Serve, proto.ErrExpired // this refusal overtakes the others
	})
	var futures []*clientlib.Future[int64]
	for range writes {
		futures = append(futures, table.Async().Incr(b("n"), nil, 1))
	}
	<-retried
	for range writes {
		futures = append(futures, table.Async().Incr(b("n"), nil, 1))
	}
	for i, f := range futures {
		if n, err := f.Wait(patient(t)); err != nil || n != int64(i+1) {
			t.Fatalf("increment %d returned %d, %v, after %d attempts", i+1, n, err, len(log.all()))
		}
	}
}

func TestWriteWithoutIDWaitsForWriteInDoubt(t *testing.T) {
	c := clienttest.New(t, 1, 1, 1)
	_, table := dial(t, c, patientOptions)
	var recovered atomic.Bool
	log := logAttempts(c, func(n int, id proto.WriteID) (clienttest.Action, proto.ErrCode) {
		switch {
		case n == 0:
			return clienttest.LoseReply, proto.ErrInvalidState
		case id.Seq == 1 && !recovered.Load():
			return clienttest.Serve, proto.ErrNotEnoughMember
		case id.Seq == 2:
			return clienttest.Serve, proto.ErrExpired
		}
		return clienttest.Serve, proto.ErrOK
	})
	first := table.Async().Incr(b("n"), nil, 1)
	log.await(t, 2)
	set(t, table, "other", "v") // its refusal turns IDs off
	second := table.Async().Incr(b("n"), nil, 1)
	recovered.Store(true)
	for i, f := range []*clientlib.Future[int64]{first, second} {
		if n, err := f.Wait(patient(t)); err != nil || n != int64(i+1) {
			t.Errorf("increment %d returned %d, %v", i+1, n, err)
		}
	}
}

func TestUnrecoverableWritesOfTheFakeCluster(t *testing.T) {
	t.Parallel()
	failOver := func(c *clienttest.Cluster) { c.Kill(0); c.Move(0, 1) }
	for _, tc := range []struct {
		name   string
		action clienttest.Action
		stall  bool // from within the rule
		then   func(*clienttest.Cluster)
		cause  error
	}{
		{"Hold and Kill", clienttest.Hold, true, failOver, clientlib.ErrSessionReset},
		{"Ignore and Move", clienttest.Ignore, false, func(c *clienttest.Cluster) { c.Move(0, 1) }, clientlib.ErrTimeout},
		{"Ignore and Kill", clienttest.Ignore, true, failOver, clientlib.ErrSessionReset},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c := clienttest.New(t, 1, 2, 1)
			var retries atomic.Int32
			o := patientOptions
			o.Observer = observer(func(e clientlib.Event) {
				if e.Kind == clientlib.EventRetry && errors.Is(e.Err, proto.ErrTryAgain) && tc.cause == clientlib.ErrTimeout {
					retries.Add(1)
				}
			})
			_, table := dial(t, c, o)
			log := logAttempts(c, func(n int, _ proto.WriteID) (clienttest.Action, proto.ErrCode) {
				if n == 0 {
					c.Stall(1, tc.stall)
					return tc.action, proto.ErrOK
				}
				return clienttest.Serve, proto.ErrOK
			})
			f := table.Async().Incr(b("n"), nil, 1)
			log.await(t, 1)
			if tc.stall && tc.action == clienttest.Ignore { // the stalled server reads this write
				g := table.Async().Incr(b("m"), nil, 1)
				before := asked(c)
				testenv.Eventually(t, "a query about the silent server", func() bool { return asked(c) > before })
				defer func() { _, _ = g.Wait(patient(t)) }()
			}
			tc.then(c)
			var ended atomic.Bool
			_, err := f.Wait(dueWhen(patient(t), func() bool { return retries.Load() > 0 || ended.Load() }))
			ended.Store(true)
			oneClass(t, "incr", err, clientlib.ErrUnknownOutcome)
			if !errors.Is(err, tc.cause) {
				t.Errorf("%v, want the cause %v", err, tc.cause)
			}
			set(t, table, "k", "v")
			if ids := log.all(); ids[len(ids)-1].IsZero() {
				t.Errorf("the next write has no ID: %+v", ids)
			}
		})
	}
}
