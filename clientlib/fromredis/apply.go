package fromredis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// A change reaches a table in one of two ways. The common commands for one key are run there. For
// all others the keys that they name are fetched from Redis, as they are by then. So is a key for
// which running a command may have had another outcome than in Redis: the answer was lost, or an
// error, or the table did not have the key, which may have expired while the change was on its way.

// name is a key of a database.
type name struct {
	db  int
	key string
}

// step is a command to run. If it has a guard, that has to answer 1 right before it.
type step struct{ guard, words command }

// work is what a batch does to a key.
type work struct {
	steps []step
	fetch bool // in the place of the steps
}

// plan is what a batch does.
type plan map[name]*work

func (p plan) of(n name) *work {
	if p[n] == nil {
		p[n] = &work{}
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
	var others []placed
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
		if !f.planKnown(p, verb, c) {
			others = append(others, placed{c, f.db})
		}
	}
	if err := f.planOthers(ctx, p, others); err != nil {
		return err
	}
	if err := f.carryOut(ctx, p); err != nil {
		return err
	}
	if count > 0 {
		f.Changes.Add(count)
		f.changed.Store(time.Now().UnixNano())
	}
	if len(changes) > 0 {
		f.passed(changes[len(changes)-1].end)
	}
	return end
}

// unfollowable is an error for the commands that replace whole databases. A table may have more
// than what came from this server, so that it is not cleared unasked.
func (f *Follower) unfollowable(verb string, c command) error {
	wanted := func(db []byte) bool { return f.Tables[int(number(db))] != nil }
	if verb == "flushall" || verb == "flushdb" && f.Tables[f.db] != nil || verb == "swapdb" && slices.ContainsFunc(c[1:], wanted) {
		return fmt.Errorf("%s was run there, which is not followed: clear the tables and begin anew",
			strings.ToUpper(verb))
	}
	return nil
}

// add plans a step; one without words has the key fetched.
func (f *Follower) add(p plan, db int, key []byte, end int64, s step) {
	n := name{db, string(key)}
	table, named := f.Tables[db]
	if named && table == nil || end <= f.ahead[n] {
		return
	}
	switch w := p.of(n); {
	case s.words == nil || table == nil || end <= f.unsureUntil:
		w.fetch = true
	case s.guard == nil: // what the key had does not matter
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
		return false
	}
	return true
}

// setStep is that of a SET. The stream has only those whose conditions were met.
func setStep(w command) step {
	s := step{words: slices.Clone(w[:3])}
	for i := 3; i < len(w); i++ {
		switch option := strings.ToUpper(string(w[i])); {
		case option == "NX" || option == "XX" || option == "GET":
		case option == "KEEPTTL":
			s.guard, s.words = words("EXISTS", w[1]), append(s.words, w[i])
		case option == "PXAT" && i+1 < len(w):
			s.words = append(s.words, w[i], w[i+1])
			i++
		default: // such as a time to live, which would begin late
			return step{}
		}
	}
	return s
}

func (f *Follower) inPlaceStep(verb string, w command) step {
	s := step{guard: words("EXISTS", w[1]), words: w}
	switch fields := f.expiringFields.Load(); {
	case fields && (verb == "pexpireat" || verb == "persist"):
		return step{} // a table forgets the expiry of a field that is later than that of its key
	case fields && verb == "hincrby" && len(w) > 2:
		s.guard = words("HEXISTS", w[1], w[2])
	case verb == "pexpireat":
		s.words = w[:min(len(w), 3)] // GT and LT would compare rounded times
	}
	return s
}

// placed is a change with its database.
type placed struct {
	change
	db int
}

// planOthers has the keys of commands fetched. Redis says which they are.
func (f *Follower) planOthers(ctx context.Context, p plan, others []placed) error {
	for some := range slices.Chunk(others, askAtOnce) {
		keys, err := f.keysOf(ctx, some)
		if err != nil {
			return err
		}
		for i, c := range some {
			verb := strings.ToUpper(string(c.words[0]))
			for _, key := range keys[i].list {
				f.add(p, c.db, key.text, c.end, step{})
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
			case verb == "FUNCTION":
				why, c.db = functions, 0
			case verb == "FLUSHDB" || verb == "SWAPDB": // of databases without a table
			case verb == "EVAL" || verb == "EVALSHA":
				why = "what scripts do to keys that they are not given (lua-replicate-commands is off)"
			case len(keys[i].list) == 0:
				why = "what the command " + verb + " does"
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

func (f *Follower) carryOut(ctx context.Context, p plan) error {
	var group errgroup.Group
	group.SetLimit(keysInFlight)
	for n, w := range p {
		if !w.fetch {
			group.Go(func() error {
				w.fetch = !run(ctx, target{f.Tables[n.db], []byte(n.key)}, w.steps)
				return nil
			})
		}
	}
	if err := errors.Join(group.Wait(), ctx.Err()); err != nil {
		return err
	}
	var stale []name
	for n, w := range p {
		if w.fetch {
			stale = append(stale, n)
		}
	}
	return f.fetch(ctx, stale)
}

// A transaction has up to so many steps, or about so many bytes.
const (
	stepsAtOnce = 256
	stepBytes   = 256 << 10
)

// run reports whether the steps have done what they did in Redis.
func run(ctx context.Context, t target, steps []step) bool {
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
		replies, err := t.once(ctx, commands...)
		if err != nil || slices.ContainsFunc(guards, func(i int) bool { return number(replies[i].text) != 1 }) {
			return false
		}
	}
	return true
}
