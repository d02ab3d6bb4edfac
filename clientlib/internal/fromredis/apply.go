package fromredis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"pegasus/clientlib/internal/wholekey"
)

// A change reaches a table in one of two ways. Common single-key commands are replayed there. For
// all other commands, the current state of their keys is fetched from Redis. A key is also fetched
// when a replay may have had a different outcome than in Redis: the reply was lost or was an error,
// or the table lacked the key, which may have expired while the change was in transit.

// dbKey identifies a key in a Redis database.
type dbKey struct {
	db  int
	key string
}

// step is a command to replay. Its guard, if any, runs right before it and must return 1.
type step struct{ guard, words command }

// keyChanges holds the changes that a batch makes to one key.
type keyChanges struct {
	steps []step
	fetch bool // fetch the key instead of running the steps
}

// plan holds the work of a batch, by key.
type plan map[dbKey]*keyChanges

func (p plan) of(n dbKey) *keyChanges {
	if p[n] == nil {
		p[n] = &keyChanges{}
	}
	return p[n]
}

// inPlace are the commands that change their first key, and have the same effect at any time.
var inPlace = strings.Fields(`append setrange setbit incr decr incrby decrby hset hmset hsetnx hdel hincrby sadd srem
	zadd zincrby zrem zpopmin zpopmax zremrangebyrank zremrangebyscore zremrangebylex
	lpush rpush lpushx rpushx lpop rpop lset ltrim lrem linsert persist pexpireat`)

// stores change their first key, and only read the others.
var stores = strings.Fields("sinterstore sunionstore sdiffstore zinterstore zunionstore zdiffstore zrangestore geosearchstore pfmerge")

// harmless commands change no key.
var harmless = strings.Fields("ping multi exec replconf publish spublish script")

func (f *Follower) apply(ctx context.Context, changes []change) error {
	p := plan{}
	var others []dbChange
	var end error
	count := int64(0)
	for _, c := range changes {
		verb := strings.ToLower(string(c.words[0]))
		if verb == "select" && len(c.words) == 2 {
			f.db = int(number(c.words[1]))
			continue
		}
		if slices.Contains(harmless, verb) {
			continue
		}
		if end = f.unfollowable(verb, c.words); end != nil {
			break
		}
		count++
		if verb == "function" {
			if err := f.followFunction(ctx, c.words); err != nil {
				return err
			}
		} else if !f.planKnown(p, verb, c) {
			others = append(others, dbChange{c, f.db})
		}
	}
	if err := f.planOthers(ctx, p, others); err != nil {
		return err
	}
	if err := f.execute(ctx, p); err != nil {
		return err
	}
	if count > 0 {
		f.Changes.Add(count)
		f.changed.Store(time.Now().UnixNano())
	}
	if len(changes) > 0 {
		f.evictThrough(changes[len(changes)-1].end)
	}
	return end
}

// unfollowable returns an error for commands that replace whole databases. A table may also hold
// data from other sources, so it is never cleared implicitly.
func (f *Follower) unfollowable(verb string, c command) error {
	wanted := func(db []byte) bool { return f.Tables[int(number(db))] != nil }
	if verb == "flushall" || verb == "flushdb" && f.Tables[f.db] != nil || verb == "swapdb" && slices.ContainsFunc(c[1:], wanted) {
		return fmt.Errorf("%s was run on the Redis server and cannot be replicated: clear the tables and start over",
			strings.ToUpper(verb))
	}
	return nil
}

// add plans a step. A step without a command makes the key be fetched.
func (f *Follower) add(p plan, db int, key []byte, end int64, s step) {
	n := dbKey{db, string(key)}
	table, named := f.Tables[db]
	if named && table == nil || end <= f.ahead[n].from {
		return
	}
	w := p.of(n)
	switch {
	case s.words == nil || table == nil || end <= max(f.unsureUntil, f.ahead[n].to):
		w.fetch = true
	case s.guard == nil: // the key's previous value is irrelevant
		w.steps = append(w.steps[:0], s)
	default:
		w.steps = append(w.steps, s)
	}
}

// planKnown reports false for a command whose keys are not known here.
func (f *Follower) planKnown(p plan, verb string, c change) bool {
	w := c.words
	if len(w) < 2 {
		return false
	}
	add := func(key []byte, s step) { f.add(p, f.db, key, c.end, s) }
	switch {
	case verb == "del" || verb == "unlink" || verb == "getdel":
		for _, key := range w[1:] {
			add(key, step{words: words("DEL", key)})
		}
	case verb == "mset" || verb == "msetnx" || verb == "setnx" || verb == "getset":
		for i := 1; i+1 < len(w); i += 2 {
			add(w[i], step{words: words("SET", w[i], w[i+1])})
		}
	case verb == "set" && len(w) >= 3:
		add(w[1], setStep(w))
	case slices.Contains(inPlace, verb):
		add(w[1], f.inPlaceStep(verb, w))
	case slices.Contains(stores, verb):
		add(w[1], step{})
	default:
		key, steps := streamSteps(verb, w)
		for _, s := range steps {
			add(key, s)
		}
		return steps != nil
	}
	return true
}

// setStep returns the step for a SET. The stream contains only SETs whose conditions were met.
func setStep(w command) step {
	s := step{words: slices.Clone(w[:3])}
	for i := 3; i < len(w); i++ {
		switch option := strings.ToUpper(string(w[i])); {
		case option == "NX" || option == "XX" || option == "GET":
		case option == "KEEPTTL":
			s.guard, s.words = words("EXISTS", w[1]), append(s.words, w[i])
		case option == "PXAT" && i+1 < len(w):
			s.words = append(s.words, words(w[i], wholekey.StringExpiry(number(w[i+1])))...)
			i++
		default: // such as a relative TTL, which would start late
			return step{}
		}
	}
	return s
}

func (f *Follower) inPlaceStep(verb string, w command) step {
	s := step{guard: words("EXISTS", w[1]), words: w}
	switch {
	case f.expiringFields.Load() && verb == "hincrby" && len(w) > 2:
		s.guard = words("HEXISTS", w[1], w[2])
	case verb == "pexpireat":
		s.words = w[:min(len(w), 3)] // GT and LT would compare rounded times
	}
	return s
}

// dbChange is a change with its database.
type dbChange struct {
	change
	db int
}

// planOthers plans to fetch the keys of commands, and asks Redis which keys those are.
func (f *Follower) planOthers(ctx context.Context, p plan, others []dbChange) error {
	for some := range slices.Chunk(others, pipelineSize) {
		keys, err := f.keysOf(ctx, some)
		if err != nil {
			return err
		}
		for i, c := range some {
			verb := strings.ToUpper(string(c.words[0]))
			for _, key := range keys[i].Items {
				f.add(p, c.db, key.Text, c.end, step{})
			}
			why := ""
			switch w := c.words; {
			case verb == "MOVE" && len(w) == 3:
				f.add(p, int(number(w[2])), w[1], c.end, step{})
			case verb == "COPY":
				for i := 3; i+1 < len(w); i++ {
					if strings.EqualFold(string(w[i]), "DB") {
						f.add(p, int(number(w[i+1])), w[2], c.end, step{})
					}
				}
			case verb == "FLUSHDB" || verb == "SWAPDB": // of databases without a table
			case verb == "EVAL" || verb == "EVALSHA":
				why = "changes by scripts to undeclared keys (lua-replicate-commands is off)"
			case len(keys[i].Items) == 0:
				why = "the effect of the command " + verb
			}
			if why != "" {
				if err := f.omit(Omission{DB: c.db, Why: why}); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (f *Follower) execute(ctx context.Context, p plan) error {
	var group errgroup.Group
	group.SetLimit(keysInFlight)
	for n, w := range p {
		if !w.fetch {
			group.Go(func() error {
				w.fetch = !run(ctx, wholekey.Remote{Table: f.Tables[n.db], Key: []byte(n.key)}, w.steps)
				return nil
			})
		}
	}
	if err := errors.Join(group.Wait(), ctx.Err()); err != nil {
		return err
	}
	var stale []dbKey
	for n, w := range p {
		if w.fetch {
			stale = append(stale, n)
		}
	}
	return f.fetch(ctx, stale)
}

// Limits of one transaction: its steps, and approximately its bytes.
const (
	stepsAtOnce = 256
	stepBytes   = 256 << 10
)

// run replays steps and reports whether they had the same effect as in Redis.
func run(ctx context.Context, t wholekey.Remote, steps []step) bool {
	for len(steps) > 0 {
		var commands []command
		var guards []int
		for n, size := 0, 0; len(steps) > 0 && n < stepsAtOnce && size < stepBytes; n, steps = n+1, steps[1:] {
			if s := steps[0]; s.guard != nil {
				guards, commands = append(guards, len(commands)), append(commands, s.guard)
			}
			commands = append(commands, steps[0].words)
			for _, word := range steps[0].words {
				size += len(word)
			}
		}
		replies, err := t.Once(ctx, commands...)
		if err != nil || slices.ContainsFunc(guards, func(i int) bool { return replies[i].Int() != 1 }) {
			return false
		}
	}
	return true
}
