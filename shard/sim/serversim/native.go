package serversim

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"pegasus/clientlib"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

// native is a Go client of the table nativeTable.
type native struct {
	*world
	name    string
	rand    random
	table   *clientlib.Table
	timeout time.Duration // during the storm
}

// goTimeout is the client's default.
const goTimeout = 10 * time.Second

// openNative returns a table of a new client, which is closed after the audits.
func (w *world) openNative() (table *clientlib.Table) {
	var o clientlib.Options
	if w.cluster.Logins {
		o.User, o.Password = reader, password
	}
	if w.local != nil {
		o.ReadFrom, o.Zone = w.local.readFrom, w.local.zone
	}
	client, err := w.cluster.NewClient(o)
	if err != nil {
		w.fail("progress", "%v", err)
		return nil
	}
	w.cleanups = append(w.cleanups, func() { w.wait(func() { _ = client.Close() }) }) // always nil
	w.must("progress", "the opening of a table", time.Minute, func(ctx context.Context) (err error) {
		table, err = client.OpenTable(ctx, tableNames[nativeTable])
		return err
	})
	return table
}

// locate returns the record of a Redis string.
func (n *native) locate(key string) (hashKey, sortKey []byte) {
	hashKey, sortKey, _ = keystore.LayoutNamed(n.layouts[nativeTable]).Range([]byte(key))
	return hashKey, sortKey
}

// request calls the client, and checks that an error has a cause.
func (n *native) request(text string, f func(context.Context) error) outcome {
	began, limit := n.now(), goTimeout
	if n.phase == storming {
		limit = n.timeout
	}
	n.Counts["operations"]++
	err := n.call(limit, f)
	impatient := limit < goTimeout && (errors.Is(err, clientlib.ErrTimeout) || errors.Is(err, context.DeadlineExceeded))
	switch {
	case err == nil:
		return succeeded
	case errors.Is(err, clientlib.ErrTableReplaced) && text == "Range" && n.disturbances.during(0, n.now(), reshaping):
	case (errors.Is(err, clientlib.ErrNoTable) || errors.Is(err, proto.ErrACLDeny)) && n.mayFail(began, missingTable):
	case !impatient && !n.mayFail(began, outage|shedding), !errors.Is(err, clientlib.ErrRetriable) && !errors.Is(err, clientlib.ErrUnknownOutcome):
		n.complain(began, "%s: %s at %v gets at %v: %v", n.name, text, began, n.now(), err)
	}
	n.Counts["errors"]++
	if errors.Is(err, clientlib.ErrUnknownOutcome) {
		return unknown
	}
	return refused
}

// operate is request for an operation of the history. f returns the value of each step that reads.
func (n *native) operate(text string, steps []*step, f func(context.Context) ([][]byte, error)) {
	o := n.record(&operation{client: n.name, text: text, table: nativeTable, steps: steps, transaction: true})
	var values [][]byte
	o.outcome = n.request(text, func(ctx context.Context) (err error) {
		values, err = f(ctx)
		return err
	})
	o.reply = n.moment()
	for i := 0; i < len(steps) && o.outcome == succeeded; i++ {
		s := steps[i]
		s.answered = true
		switch s.action {
		case appendString:
			s.position = len(values[i])/elementLen + 1
		case readRegister:
			s.seen = string(values[i][:min(len(values[i]), elementLen)])
		default:
			s.seen = string(values[i])
		}
	}
}

// startGoClients adds clients that share the strings of the Redis clients.
func startGoClients(w *world) {
	table := w.openNative()
	for i := range 2 {
		w.spawn(&w.clients, func(r random) {
			n := &native{w, fmt.Sprint("go", i), r, table, pick(r, 200*time.Millisecond, 2*time.Second, goTimeout)}
			register := n.name
			w.history.registers = append(w.history.registers, register)
			for w.goesOn(r.between(0, w.think), draining) {
				pick(r, n.get, n.update, n.update, func() { n.txn(register) }, func() { n.txn(register) }, n.scan)()
			}
		})
	}
}

func (n *native) readStep() *step {
	if n.rand.oneIn(3) {
		return &step{action: readRegister, key: pick(n.rand, n.history.registers...)}
	}
	return &step{action: readString, key: n.history.sequence(pick(n.rand, stringNames...))}
}

func (n *native) get() { n.read(n.readStep()) }

func (n *native) read(s *step) {
	hashKey, sortKey := n.locate(s.key)
	n.operate("Get", []*step{s}, func(ctx context.Context) ([][]byte, error) {
		value, err := n.table.Get(ctx, hashKey, sortKey)
		return [][]byte{value}, err
	})
}

// update reads a key and appends to others.
func (n *native) update() {
	steps := []*step{n.readStep()}
	for _, name := range some(n.rand, 1+n.rand.IntN(2), stringNames) {
		steps = append(steps, n.appendStep(appendString, n.history.sequence(name)))
	}
	n.operate(fmt.Sprint("Update ", steps[1].element), steps, func(ctx context.Context) (values [][]byte, err error) {
		err = n.table.Update(ctx, func(tx *clientlib.Tx) error {
			values = nil
			for _, s := range steps {
				hashKey, sortKey := n.locate(s.key)
				value, err := tx.Get(hashKey, sortKey)
				if err != nil {
					return err
				}
				values = append(values, value)
				if s.appends() {
					tx.Set(hashKey, sortKey, []byte(string(value)+s.element))
				}
			}
			return nil
		})
		return values, err
	})
}

// txn reads some keys, and may set the client's register.
func (n *native) txn(register string) {
	steps, text := []*step{n.readStep(), n.readStep()}, "Txn"
	if n.rand.oneIn(2) {
		steps = append(steps, &step{action: setRegister, key: register, element: n.unique()})
		text += " " + steps[2].element
	}
	var ops []clientlib.TxnOp
	for _, s := range steps {
		hashKey, sortKey := n.locate(s.key)
		if s.action == setRegister {
			ops = append(ops, clientlib.OpSet(hashKey, sortKey, []byte(s.element)))
		} else {
			ops = append(ops, clientlib.OpGet(hashKey, sortKey))
		}
	}
	n.operate(text, steps, func(ctx context.Context) (values [][]byte, err error) {
		result, err := n.table.Txn().Then(ops...).Commit(ctx)
		for i := 0; err == nil && i < len(ops); i++ {
			values = append(values, result.Results[i].Value)
		}
		return values, err
	})
}

// scan reads the ballast in small batches.
func (n *native) scan() {
	hashKey, start, stop := keystore.LayoutNamed(n.layouts[nativeTable]).Range([]byte(ballast))
	records, batch := 0, pick(n.rand, 40, 1000)
	result := n.request("Range", func(ctx context.Context) error {
		for _, err := range n.table.Range(ctx, hashKey, start, stop, &clientlib.RangeOptions{BatchSize: batch}) {
			if err != nil {
				return err
			}
			records++
		}
		return nil
	})
	if want := len(n.history.ballast[nativeTable]); result == succeeded && records < want {
		n.fail("walk", "a scan finds %d records of a list with %d elements", records, want)
	}
}

// startBank adds steady contention: transfers among a few accounts, without a pause.
func startBank(w *world) {
	r, table := w.newRandom(), w.openNative()
	accounts := make([]string, pick(r, 3, 6, 10))
	for i := range accounts {
		accounts[i] = fmt.Sprint("account", i)
	}
	// The cost of a run grows with the rate of transfers, so fast clusters get pauses.
	pause := max(20*time.Millisecond-4*w.cluster.SyncTime, 0)
	for i := range pick(r, 3, 6) {
		w.spawn(&w.contenders, func(r random) {
			n := &native{w, fmt.Sprint("teller", i), r, table, pick(r, 500*time.Millisecond, goTimeout)}
			t := teller{native: n, accounts: accounts}
			for w.goesOn(r.between(0, pause), over) {
				pick(r, t.transfer, t.transfer, t.transfer, t.transfer, t.transfer, t.transfer, t.audit, t.updateAccounts)()
			}
		})
	}
}

// teller counts its transfers in a record, to show that each is executed once.
type teller struct {
	*native
	accounts []string
	// The count is at least acknowledged, and at most that plus inDoubt.
	acknowledged, inDoubt int64
}

func (t *teller) increment(key string, by int64) clientlib.TxnOp {
	hashKey, sortKey := t.locate(key)
	return clientlib.OpIncr(hashKey, sortKey, by)
}

func (t *teller) transfer() {
	pair, amount := some(t.rand, 2, t.accounts), 1+t.rand.Int64N(100)
	x := t.table.Txn().Then(t.increment(pair[0], -amount), t.increment(pair[1], amount), t.increment(t.name, 1))
	var result *clientlib.TxnResult
	switch t.request("a transfer", func(ctx context.Context) (err error) {
		result, err = x.Commit(ctx)
		return err
	}) {
	case unknown:
		t.inDoubt++
	case succeeded:
		t.acknowledged++
		t.Counts["transfers"]++
		if count := result.Results[2].Int; count < t.acknowledged || count > t.acknowledged+t.inDoubt {
			t.fail("once", "%s has made %d transfers, of which %d are acknowledged and %d in doubt", t.name, count, t.acknowledged, t.inDoubt)
		}
	}
}

// updateAccounts is a transfer by Update, which must not starve beside the others.
func (t *teller) updateAccounts() {
	pair := some(t.rand, 2, t.accounts)
	t.request("Update of "+fmt.Sprint(pair), func(ctx context.Context) error {
		return t.table.Update(ctx, func(tx *clientlib.Tx) error {
			for i, amount := range []int{-1, 1} {
				hashKey, sortKey := t.locate(pair[i])
				value, err := tx.Get(hashKey, sortKey)
				if err != nil {
					return err
				}
				tx.Set(hashKey, sortKey, []byte(strconv.Itoa(balance(value)+amount)))
			}
			return nil
		})
	})
}

func balance(value []byte) int {
	n, _ := strconv.Atoi(string(value)) // a missing account has 0
	return n
}

func (t *teller) audit() {
	var reads []clientlib.TxnOp
	for _, account := range t.accounts {
		reads = append(reads, clientlib.OpGet(t.locate(account)))
	}
	sum := 0
	t.request("an audit", func(ctx context.Context) error {
		result, err := t.table.Txn().Then(reads...).Commit(ctx)
		for i := 0; err == nil && i < len(reads); i++ {
			sum += balance(result.Results[i].Value)
		}
		return err
	})
	if sum != 0 {
		t.fail("serial", "the accounts have the sum %d at %v", sum, t.now())
	}
}
