package redisapp

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// A job's ID moves from the queue to the list of a consumer, and from there to the results. Its
// payload is in a key of its own, which is written first.
const (
	producers    = 2
	consumers    = 4
	jobsPerBatch = 2

	queueKey   = "app:queue"
	resultsKey = "app:results"
)

func workingKey(consumer int) string { return fmt.Sprint("app:working:", consumer) }
func payloadKey(id string) string    { return "app:payload:" + id }
func payloadOf(id string) string     { return "payload of " + id }

type job struct {
	pushed    write
	completed int  // the tick of the acknowledgement, or never
	refused   bool // an error reply excuses a missing payload
}

// produce sends the payloads and the pushes of some jobs in a plain pipeline. It refills only an
// empty queue, so that consumers block, and read a payload right after its push.
func (a *App) produce(ctx context.Context, c Client, _ *rand.Rand, _ int) error {
	replies, err := c.Do(ctx, Command{"LLEN", queueKey})
	if err != nil || replies[0][0] != "0" {
		return err
	}
	var commands []Command
	var batch []*job
	a.mu.Lock()
	for range jobsPerBatch {
		id := fmt.Sprint("job", len(a.jobs))
		a.jobs[id] = &job{pushed: write{began: a.tick(), acknowledged: never}, completed: never}
		batch = append(batch, a.jobs[id])
		commands = append(commands, Command{"SET", payloadKey(id), payloadOf(id)}, Command{"RPUSH", queueKey, id})
	}
	a.mu.Unlock()
	_, err = c.Do(ctx, commands...)
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, j := range batch {
		j.refused = errors.Is(err, ErrRefused)
		if err == nil {
			j.pushed.acknowledged = a.tick()
		}
	}
	return err
}

// completeScript does nothing if an earlier attempt with an unknown outcome has completed the job.
const completeScript = `
if redis.call('LREM', KEYS[1], 1, ARGV[1]) == 0 then return 0 end
redis.call('DEL', KEYS[2])
redis.call('RPUSH', KEYS[3], ARGV[1] .. '=' .. ARGV[2])
return 1`

// consume takes a job, and completes it and those that failed steps have left in its list.
func (a *App) consume(ctx context.Context, c Client, _ *rand.Rand, consumer int) error {
	working := workingKey(consumer)
	replies, err := c.Do(ctx, Command{"BLMOVE", queueKey, working, "LEFT", "RIGHT", "0.2"},
		Command{"LRANGE", working, "0", "-1"})
	if err != nil {
		return err
	}
	taken, ids := replies[0][0], replies[1]
	if taken != "" && !slices.Contains(ids, taken) {
		return fmt.Errorf("BLMOVE has returned %s, but %s has %q", taken, working, ids)
	}
	for _, id := range ids {
		if err := a.complete(ctx, c, working, id); err != nil {
			return err
		}
	}
	return nil
}

// complete records the payload that the consumer has seen as the result of a job.
func (a *App) complete(ctx context.Context, c Client, working, id string) error {
	replies, err := c.Do(ctx, Command{"GET", payloadKey(id)})
	if err == nil {
		_, err = c.Do(ctx, eval(completeScript, []string{working, payloadKey(id), resultsKey}, id, replies[0][0]))
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if j := a.jobs[id]; j != nil && err == nil { // checkJobs reports an unknown ID
		j.completed = a.tick()
	}
	return err
}

// checkJobs requires that each job is in one place, with its payload.
func (a *App) checkJobs(ctx context.Context, c Client, s Span) error {
	results, pending, err := readJobs(ctx, c)
	if err != nil {
		return err
	}
	found := map[string]bool{}
	completed := map[string]bool{}
	for i, entry := range slices.Concat(results, pending) {
		id, payload, _ := strings.Cut(entry, "=")
		switch j := a.jobs[id]; {
		case j == nil || !s.allows(j.pushed):
			return fmt.Errorf("%s exists before its push", id)
		case found[id]:
			return fmt.Errorf("%s exists twice", id)
		case payload != payloadOf(id) && !(j.refused && payload == ""):
			return fmt.Errorf("%s has the payload %q; completed: %v", id, payload, i < len(results))
		}
		found[id], completed[id] = true, i < len(results)
	}
	for id, j := range a.jobs {
		if s.requires(j.pushed) && !found[id] {
			return fmt.Errorf("%s is lost", id)
		}
		if j.completed < s.From && !completed[id] {
			return fmt.Errorf("the result of %s is lost", id)
		}
	}
	if s == End && len(results) == 0 {
		return errors.New("no job was completed")
	}
	return nil
}

// readJobs returns the completed jobs and the others, each as ID=payload.
func readJobs(ctx context.Context, c Client) (results, pending []string, err error) {
	reads := []Command{{"LRANGE", resultsKey, "0", "-1"}, {"LRANGE", queueKey, "0", "-1"}}
	for consumer := range consumers {
		reads = append(reads, Command{"LRANGE", workingKey(consumer), "0", "-1"})
	}
	lists, err := c.Do(ctx, reads...)
	if err != nil {
		return nil, nil, err
	}
	for _, id := range slices.Concat(lists[1:]...) {
		payload, err := c.Do(ctx, Command{"GET", payloadKey(id)})
		if err != nil {
			return nil, nil, err
		}
		pending = append(pending, id+"="+payload[0][0])
	}
	return lists[0], pending, nil
}
