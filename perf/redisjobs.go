package perf

import (
	"context"
	"strings"
)

// JobSet is a type of Redis key in which queue libraries hold the jobs in progress.
type JobSet struct {
	Type        string
	add, remove string
	element     string // the arguments of add for the job RedisKey
	// slowJob keeps one old element in the key, so that the key never becomes empty.
	slowJob bool
}

// JobSets lists these types.
var JobSets = []JobSet{
	{Type: "hash", add: "HSET", remove: "HDEL", element: RedisKey + " 1"},
	{Type: "set", add: "SADD", remove: "SREM", element: RedisKey},
	{Type: "sorted set", add: "ZADD", remove: "ZREM", element: RedisKey + " " + RedisKey, slowJob: true},
}

// Key returns a name for a key of this type.
func (j JobSet) Key() string { return "jobs:" + strings.ReplaceAll(j.Type, " ", "-") }

// jobIDSize is the number of digits of a job's ID.
const jobIDSize = 16

// Jobs returns a workload whose operations have the job IDs from first on as their hash keys.
func Jobs(first uint64) Workload {
	return Workload{Records: first, KeySize: jobIDSize, Mix: Mix{Insert: 1}, Distribution: Uniform}
}

// Job returns the commands of a RedisPool that add a job to a key and remove it again.
func (j JobSet) Job(key string) (add, remove []string) {
	return append([]string{j.add, key}, strings.Fields(j.element)...), []string{j.remove, key, RedisKey}
}

// ageBatch is the number of jobs per command while a key is aged. Servers that scan their
// tombstones do so once per command, so ageing is quick on them too.
const ageBatch = 500

// Age prepares a key through which the jobs 1 to n have passed.
func (j JobSet) Age(ctx context.Context, t RedisTarget, key string, n int) error {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	conn, err := t.dial(ctx)
	// arguments repeats a template for the jobs in [from, to).
	arguments := func(template string, from, to int) string {
		var b strings.Builder
		for id := from; id < to; id++ {
			b.WriteString(" " + strings.ReplaceAll(template, RedisKey, string(appendKey(nil, uint64(id), jobIDSize))))
		}
		return b.String()
	}
	if err == nil && j.slowJob {
		_, err = conn.do(j.add + " " + key + arguments(j.element, 0, 1))
	}
	for from := 1; from <= n && err == nil; from += ageBatch {
		to := min(from+ageBatch, n+1)
		_, err = conn.do(j.add+" "+key+arguments(j.element, from, to), j.remove+" "+key+arguments(RedisKey, from, to))
	}
	return err
}

// Do sends one command, given as words separated by single spaces, and returns an integer reply.
func (t RedisTarget) Do(ctx context.Context, command string) (int64, error) {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	conn, err := t.dial(ctx)
	if err != nil {
		return 0, err
	}
	reply, err := conn.do(command)
	return reply.Int(), err
}
