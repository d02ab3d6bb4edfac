// Package redisapp is a small Redis application for tests: a bank and a job queue. Its keys have no
// hash tags, so most of its steps span partitions. It knows no cluster and no client library.
//
// It is not in the internal folder, because the module clientlib/interop/redis also runs it.
package redisapp

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
)

// Command is the name of a Redis command and its arguments.
type Command = []string

// Client is the application's use of a client library. Replies are converted to strings: an array
// gives one for each element, and null gives "".
type Client interface {
	// Do sends a pipeline, and returns the reply to each command, or the first error.
	Do(ctx context.Context, commands ...Command) ([][]string, error)
	// Update watches and reads keys, and sends the commands that change returns between MULTI and
	// EXEC. It does not retry after a conflict.
	Update(ctx context.Context, keys []string, change func(values []string) []Command) (committed bool, err error)
}

// ErrRefused is wrapped by a Client's error if the server has answered a command with an error.
// The later commands of that pipeline may have been executed.
var ErrRefused = errors.New("an error reply")

// ErrChanging means that Check has met a late write whose outcome was unknown, and can be repeated.
var ErrChanging = errors.New("the accounts are still changing")

// Worker is a loop of the application. Workers run concurrently, each with its own Client.
type Worker struct {
	Name string
	// Step returns the error of the Client, or describes a broken invariant.
	Step func(context.Context, Client, *rand.Rand) error
}

// App records the outcomes of the application's writes, so that Check can judge a database.
type App struct {
	tick func() int

	mu        sync.Mutex
	transfers [tellers][]write
	jobs      map[string]*job
}

// write is the outcome of a request that may have taken effect, in ticks.
type write struct {
	began, acknowledged int // the latter is never if the outcome is unknown
}

const never = math.MaxInt

// Span bounds the moment of a database's state, in ticks.
type Span struct{ From, To int }

// End is the moment after all workers have stopped.
var End = Span{never, never}

func (s Span) requires(w write) bool { return w.acknowledged < s.From }
func (s Span) allows(w write) bool   { return w.began < s.To }

// Open stores the accounts. tick returns a greater number at each call, and must be safe for
// concurrent use.
func Open(ctx context.Context, c Client, tick func() int) (*App, error) {
	balances := slices.Repeat([]string{fmt.Sprint(openingBalance)}, accounts)
	_, err := c.Do(ctx, setAll(bankKeys()[:accounts], balances))
	return &App{tick: tick, jobs: map[string]*job{}}, err
}

// Workers returns the loops of the application.
func (a *App) Workers() []Worker {
	workers := []Worker{{"audits by MGET", audit}}
	add := func(name string, count int, step func(context.Context, Client, *rand.Rand, int) error) {
		for i := range count {
			workers = append(workers, Worker{fmt.Sprint(name, " ", i), func(ctx context.Context, c Client, r *rand.Rand) error {
				return step(ctx, c, r, i)
			}})
		}
	}
	add("Redis teller", tellers, a.transfer)
	add("producer", producers, a.produce)
	add("consumer", consumers, a.consume)
	return workers
}

// Check compares a database without running workers with the recorded outcomes.
func (a *App) Check(ctx context.Context, c Client, s Span) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	// Rewriting the values waits for every kind of lock, so no key may have stayed locked.
	var balances []string
	committed, err := c.Update(ctx, bankKeys(), func(values []string) []Command {
		balances = values
		return []Command{setAll(bankKeys(), values)}
	})
	if err != nil {
		return err
	}
	if !committed {
		return ErrChanging
	}
	if err := errors.Join(checkSum(balances), a.checkCounters(balances[accounts:], s)); err != nil {
		return err
	}
	return a.checkJobs(ctx, c, s)
}

func setAll(keys, values []string) Command {
	command := Command{"MSET"}
	for i, key := range keys {
		command = append(command, key, values[i])
	}
	return command
}

func (a *App) String() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	transfers, completed := slices.Concat(a.transfers[:]...), 0
	unknown := count(transfers, func(w write) bool { return w.acknowledged == never })
	for _, j := range a.jobs {
		if j.completed != never {
			completed++
		}
	}
	return fmt.Sprintf("%d Redis transfers, of which %d are unknown; %d jobs, of which %d are completed",
		len(transfers), unknown, len(a.jobs), completed)
}

func count(writes []write, counts func(write) bool) (n int) {
	for _, w := range writes {
		if counts(w) {
			n++
		}
	}
	return n
}
