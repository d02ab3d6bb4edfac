package faults

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"

	"pegasus/clientlib"
	"pegasus/conf/testcluster"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/resp"
)

// The workloads of TestExactlyOnce. Each shows a lost, repeated or reordered write in its results.

// commandForms are the ways to send a command with one key. The last reply has its result.
var commandForms = []struct {
	name string
	wrap func(command ...string) [][]string
}{
	{"command", func(command ...string) [][]string { return [][]string{command} }},
	{"transaction", func(command ...string) [][]string { return [][]string{{"MULTI"}, command, {"EXEC"}} }},
	{"script", func(command ...string) [][]string { return [][]string{inScript(command[1], command...)} }},
}

func inScript(declaredKey string, command ...string) []string {
	return append([]string{"EVAL", "return redis.call(unpack(ARGV))", "1", declaredKey}, command...)
}

// integerOf returns the result of a command, or of a transaction with one command.
func integerOf(r resp.Reply) int64 {
	if len(r.Items) == 1 {
		r = r.Items[0]
	}
	return r.Int()
}

func textsOf(r resp.Reply) (texts []string) {
	for _, item := range r.Items {
		texts = append(texts, string(item.Text))
	}
	return texts
}

// redisCounter increments one key in every form through each host.
func (l *onceLoad) redisCounter(p place, name string, hosts []*netlab.Host) {
	key := l.key(p, name)
	var sums collected[int64]
	var callers []*caller
	for _, h := range hosts {
		for _, form := range commandForms {
			c := l.redisCaller(p, "INCR as a "+form.name, h)
			callers = append(callers, l.start(c, func(int) (bool, error) {
				reply, err := c.conn.last(form.wrap("INCR", key)...)
				if err == nil {
					sums.add(integerOf(reply))
				}
				return true, err
			}))
		}
	}
	l.endings = append(l.endings, func() {
		unknown := awaitCallers(callers...)
		l.report(p, name, checkCounter(sums.list, string(l.inspect(p, "GET", key).Text), unknown))
	})
}

// queue passes jobs from a producer on each host to consumers that use BLPOP and BLMOVE. The
// timeout of the second host's consumers expires during a failover.
func (l *onceLoad) queue(p place, hosts []*netlab.Host) {
	const lastJob = "stop"
	key := l.key(p, "queue")
	movedKey := "{" + key + "}moved"
	var pushed, popped, moved collected[string]
	var producers, consumers []*caller
	for i, h := range hosts {
		producer := l.redisCaller(p, "RPUSH", h)
		producers = append(producers, l.start(producer, func(n int) (bool, error) {
			job := fmt.Sprint(h.Replica.Name, "/", n)
			pushed.add(job)
			_, err := producer.conn.last([]string{"RPUSH", key, job})
			return true, err
		}))
		timeout := []string{"0", "0.2"}[i%2]
		for _, pop := range [][]string{{"BLPOP", key, timeout}, {"BLMOVE", key, movedKey, "LEFT", "RIGHT", timeout}} {
			c := l.redisCaller(p, pop[0]+" "+timeout, h)
			c.blocks = true
			consumers = append(consumers, l.start(c, func(int) (bool, error) {
				reply, err := c.conn.last(pop)
				if err != nil || reply.IsNull() {
					return true, err
				}
				job := string(reply.Text)
				if pop[0] == "BLPOP" {
					job = string(reply.At(1).Text)
				} else {
					moved.add(job)
				}
				popped.add(job)
				return job != lastJob, nil
			}))
		}
	}
	l.endings = append(l.endings, func() {
		unknown := awaitCallers(producers...)
		l.inspect(p, append([]string{"RPUSH", key}, slices.Repeat([]string{lastJob}, len(consumers))...)...)
		unknown += awaitCallers(consumers...)
		jobs := func(list []string) []string {
			return slices.DeleteFunc(list, func(job string) bool { return job == lastJob })
		}
		left := textsOf(l.inspect(p, "LRANGE", key, "0", "-1"))
		l.report(p, "the queue", checkJobs(pushed.list, jobs(append(popped.list, left...)), unknown))
		l.report(p, "the target of BLMOVE", checkJobs(jobs(textsOf(l.inspect(p, "LRANGE", movedKey, "0", "-1"))), jobs(moved.list), unknown))
	})
}

// orderedPipeline appends ascending numbers to a list, in pipelines of all forms and of reads. Each
// reply is the length of the list, and so shows the position at which its command was executed.
func (l *onceLoad) orderedPipeline(p place, h *netlab.Host) {
	const depth = 8
	key := l.key(p, "pipeline at "+h.Replica.Name)
	c := l.redisCaller(p, "pipeline", h)
	l.start(c, func(n int) (bool, error) {
		var commands [][]string
		lengths := map[int]int{} // by the index of the reply
		for length := (n-1)*depth + 1; length <= n*depth; length++ {
			push := []string{"RPUSH", key, strconv.Itoa(length)}
			switch {
			case n%2 == 0:
				commands = append(commands, commandForms[length%len(commandForms)].wrap(push...)...)
			case p.table == singleTable && length%2 == 0: // this layout also orders different keys
				commands = append(commands, inScript(fmt.Sprint("other", length), push...))
			default:
				commands = append(commands, push)
			}
			lengths[len(commands)-1] = length
			if n%2 == 0 && length%depth == depth/2 {
				commands = append(commands, []string{"LLEN", key})
				lengths[len(commands)-1] = length
			}
		}
		replies, err := c.conn.pipeline(commands...)
		for i, reply := range replies {
			if want, ok := lengths[i]; ok && integerOf(reply) != int64(want) {
				return false, wrongf("command %d of %q found the length %d, want %d", i, commands, integerOf(reply), want)
			}
		}
		return true, err
	})
	l.endings = append(l.endings, func() {
		failed := awaitCallers(c)
		list := textsOf(l.inspect(p, "LRANGE", key, "0", "-1"))
		var want []string
		for i := range len(c.calls) * depth {
			want = append(want, strconv.Itoa(i+1))
		}
		l.report(p, c.role, checkJobs(want, list, failed*depth))
	})
}

// nativeWrites runs a shared counter, a chain of CheckAndSet, and puts with the Go client.
func (l *onceLoad) nativeWrites(p place) {
	tb, err := l.client.OpenTable(testcluster.Context(l.t), p.table)
	l.Must(err)
	start := func(role string, step func(n int) error) *caller {
		return l.start(&caller{place: p, role: role, protocol: native}, func(n int) (bool, error) { return true, step(n) })
	}
	read := func(key string) string {
		value, err := tb.Get(testcluster.Context(l.t), []byte(key), sortKey)
		l.Must(err)
		return string(value)
	}

	const futures = 8
	counter := l.key(p, "native counter")
	var sums collected[int64]
	note := func(sum int64, err error) error {
		if err == nil {
			sums.add(sum)
		}
		return err
	}
	incr := start("Incr", func(int) error { return note(tb.Incr(l.ctx, []byte(counter), sortKey, 1)) })
	asyncIncr := start("Async.Incr", func(int) (err error) {
		var started [futures]*clientlib.Future[int64]
		for i := range started {
			started[i] = tb.Async().Incr([]byte(counter), sortKey, 1)
		}
		for _, f := range started {
			err = cmp.Or(err, note(f.Wait(l.ctx)))
		}
		return err
	})

	// A second execution would fail its own check.
	chainKey := l.key(p, "chain")
	chain := start("CheckAndSet", func(n int) error {
		o := &op{verb: opCAS, value: strconv.Itoa(n)}
		if n > 1 {
			o.expect = content{true, strconv.Itoa(n - 1)}
		}
		err := perform(l.ctx, tb, chainKey, o)
		if err == nil && (!o.applied || o.seen != o.expect) {
			return wrongf("the change from %v found %v; applied: %v", o.expect, o.seen, o.applied)
		}
		return err
	})

	// A late second execution would overwrite a newer value.
	putKey := l.key(p, "put")
	put := start("Set", func(n int) error {
		before := &op{verb: opGet}
		if err := perform(l.ctx, tb, putKey, before); err != nil {
			return err
		}
		if n > 1 && before.seen.value != strconv.Itoa(n-1) {
			return wrongf("read %v after the put of %d", before.seen, n-1)
		}
		return perform(l.ctx, tb, putKey, &op{verb: opSet, value: strconv.Itoa(n)})
	})

	l.endings = append(l.endings, func() {
		unknown := awaitCallers(incr) + futures*awaitCallers(asyncIncr)
		l.report(p, "the native counter", checkCounter(sums.list, read(counter), unknown))
		for key, c := range map[string]*caller{chainKey: chain, putKey: put} {
			if awaitCallers(c) == 0 {
				if got := read(key); got != strconv.Itoa(len(c.calls)) {
					l.report(p, c.role, fmt.Errorf("the value is %q after %d writes", got, len(c.calls)))
				}
			}
		}
	})
}

// checkCounter checks the replies to increments by 1 against the final value, which is empty for a
// missing counter. unknown is the number of further increments that may have been executed.
func checkCounter(sums []int64, final string, unknown int) error {
	value, err := strconv.Atoi(cmp.Or(final, "0"))
	if err != nil {
		return err
	}
	if value < len(sums) || value > len(sums)+unknown {
		return fmt.Errorf("the value is %d after %d replies and %d unknown outcomes", value, len(sums), unknown)
	}
	seen := map[int64]bool{}
	for _, sum := range sums {
		if seen[sum] || sum < 1 || sum > int64(value) {
			return fmt.Errorf("the reply %d is repeated, or not between 1 and %d", sum, value)
		}
		seen[sum] = true
	}
	return nil
}

// checkJobs checks that each of the distinct jobs sent was received once. As many jobs may be
// missing as there were unknown outcomes.
func checkJobs(sent, received []string, unknown int) (err error) {
	waiting := map[string]bool{}
	for _, job := range sent {
		if waiting[job] {
			err = errors.Join(err, fmt.Errorf("%s is there twice", job))
		}
		waiting[job] = true
	}
	for _, job := range received {
		if !waiting[job] {
			err = errors.Join(err, fmt.Errorf("%s was received twice, or never sent", job))
		}
		delete(waiting, job)
	}
	if len(waiting) > unknown {
		err = errors.Join(err, fmt.Errorf("lost with %d unknown outcomes: %v", unknown, slices.Sorted(maps.Keys(waiting))))
	}
	return err
}

func TestCheckersFindLostAndRepeatedWrites(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		err   error
		legal bool
	}{
		"exact counter":             {checkCounter([]int64{2, 1, 3}, "3", 0), true},
		"unknown increment":         {checkCounter([]int64{1, 3}, "3", 1), true},
		"increment executed twice":  {checkCounter([]int64{1, 3}, "3", 0), false},
		"lost increment":            {checkCounter([]int64{1, 2}, "1", 1), false},
		"reply of another write":    {checkCounter([]int64{1, 1}, "2", 0), false},
		"reply above the counter":   {checkCounter([]int64{1, 3}, "2", 0), false},
		"exact queue":               {checkJobs([]string{"a", "b"}, []string{"b", "a"}, 0), true},
		"unknown pop":               {checkJobs([]string{"a", "b"}, []string{"b"}, 1), true},
		"lost job":                  {checkJobs([]string{"a", "b"}, []string{"b"}, 0), false},
		"job received twice":        {checkJobs([]string{"a"}, []string{"a", "a"}, 1), false},
		"job twice in a moved list": {checkJobs([]string{"a", "a"}, []string{"a"}, 1), false},
	} {
		if (c.err == nil) != c.legal {
			t.Errorf("%s: %v", name, c.err)
		}
	}
}
