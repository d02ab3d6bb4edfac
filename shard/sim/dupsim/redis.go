package dupsim

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// redisCommands are the commands of clients. K stands for the key, and N for a small number.
var redisCommands = [...][]string{
	{"sadd K N N", "srem K N"},
	{"zadd K N N", "zpopmin K"},
	{"rpush K N N", "lpush K N", "lpop K", "rpop K"},
	{"hset K N v", "hdel K N", "hpexpire K N00 fields 1 N"},
	{"xadd K maxlen 5 * f v", "xgroup create K g 0 mkstream", "xreadgroup group g N count 1 streams K >"},
	{"del K", "pexpire K N00", "pexpire K N00", "persist K", "set K v"},
}

const (
	redisKeys = 8
	// A client creates a stream with streamEntries entries that expires after streamTTLMillis, and
	// clients of all clusters try to make it persistent.
	streamEntries   = 3
	streamTTLMillis = 1500
)

// persistedStreams tracks the streams in which PERSIST races with the reapers.
type persistedStreams struct {
	created int // It counts the streams, which are named s1, s2 and so on.
	// entries maps each stream that became persistent to the highest length that a client saw then.
	// Every cluster must end with at least that length.
	entries map[string]int64
}

// isRedis reports whether a raw key was written by a Redis command.
func isRedis(raw []byte) bool {
	hash, _, _ := engine.SplitKey(raw)
	return len(hash) > 0 && hash[0] != 'h'
}

// runRedisClient runs the Redis client of a cluster.
func (s *site) runRedisClient() {
	s.run.world.After(s.run.rng.Int64N(4*s.run.o.ThinkTime), func() {
		if !s.run.clientsStopped {
			s.issueRedis()
			s.runRedisClient()
		}
	})
}

func (s *site) issueRedis() {
	rng, kept := s.run.rng, &s.run.streams
	switch draw := rng.IntN(12); {
	case draw == 0:
		kept.created++
		lines := append(slices.Repeat([]string{"xadd K * f v"}, streamEntries), fmt.Sprint("pexpire K ", streamTTLMillis))
		s.transact(fmt.Sprint("s", kept.created), lines, nil)
	case draw < 3:
		name := fmt.Sprint("s", kept.created-rng.IntN(4))
		s.transact(name, []string{"persist K", "xrange K - +"}, func(replies []resp.Reply) {
			if string(replies[0].Text) == "1" {
				kept.entries[name] = max(kept.entries[name], int64(len(replies[1].Items)))
			}
		})
	case draw == 3:
		s.writeInPieces(fmt.Sprint("r", rng.IntN(redisKeys)))
	default:
		key := rng.IntN(redisKeys)
		commands := redisCommands[key%(len(redisCommands)-1)]
		if rng.IntN(5) == 0 {
			commands = redisCommands[max(rng.IntN(2)*(len(redisCommands)-1), rng.IntN(len(redisCommands)))]
		}
		s.transact(fmt.Sprint("r", key), []string{commands[rng.IntN(len(commands))]}, nil)
	}
}

// writeInPieces replaces a key as a copy does. That gives even a small key generations.
func (s *site) writeInPieces(name string) {
	rng := s.run.rng
	req := proto.RedisRequest{HashKey: []byte(name), Together: true}
	p := keystore.Piece{Kind: keystore.KindHash + keystore.Kind(rng.IntN(4)), ID: rng.Uint64()}
	for p.Number = 0; p.Number < 2; p.Number++ {
		element := []byte{'1' + byte(rng.IntN(9))}
		p.First, p.Last, p.Items = p.Number == 0, p.Number == 1, []keystore.Item{{Name: element, Value: element}}
		req.Commands = resp.AppendCommand(req.Commands, []byte(keystore.KeyWrite), req.HashKey, p.AppendTo(nil))
	}
	s.sendRedis(&req, nil)
}

// transact runs command lines on a key. done, unless nil, gets the replies if they are
// acknowledged.
func (s *site) transact(name string, lines []string, done func([]resp.Reply)) {
	req := proto.RedisRequest{HashKey: []byte(name), Together: true}
	for _, line := range lines {
		words := bytes.Fields([]byte(strings.Replace(line, "K", name, 1)))
		for _, word := range words {
			if word[0] == 'N' {
				word[0] = '1' + byte(s.run.rng.IntN(9))
			}
		}
		req.Commands = resp.AppendCommand(req.Commands, words...)
	}
	s.sendRedis(&req, done)
}

func (s *site) sendRedis(req *proto.RedisRequest, done func([]resp.Reply)) {
	hash := proto.KeyHash(req.HashKey)
	s.route(hash, func(sv *server, g proto.GPID) {
		p := sv.admit(g, hash, func() {}, func(proto.ErrCode) {})
		if p == nil || !p.ownsHash(hash) {
			return
		}
		p.handleRedisWrite(req, func(text []byte) {
			all, err := resp.Decode(text)
			invariant.Assertf(err == nil, "a reply: %v", err)
			s.run.acked++
			if done != nil {
				done(all.Items)
			}
		})
	})
}

// newRedisWork prepares an evaluation on the store and the writes in flight.
func (p *partition) newRedisWork() *redis.Work {
	w, f := new(redis.Work), &flightView{values: map[string][]byte{}}
	for key, write := range p.inFlight {
		if write.decree > p.Machine().Committed() {
			f.values[key] = write.value
			f.keys.Add([]byte(key))
		}
	}
	w.Env, w.Store, w.Flight, w.Tier = p.FreshEnv(), p.Store(), f, engine.TierAll
	return w
}

// flightView implements keystore.Flight.
type flightView struct {
	values map[string][]byte // nil: deleted
	keys   keystore.KeyIndex
}

// Keys and Look implement keystore.Flight.
func (f *flightView) Keys() *keystore.KeyIndex { return &f.keys }

func (f *flightView) Look(key []byte) (engine.Outcome, []byte, bool) {
	value, ok := f.values[string(key)]
	if value == nil {
		return engine.NotFound, nil, ok
	}
	return engine.Found, value, ok
}

// appendRedisWrites appends the writes of an evaluation to a mutation with a timestamp.
func (p *partition) appendRedisWrites(w *redis.Work, at int64, b *engine.BatchBuilder) {
	invariant.Assertf(!w.Stopped(), "an evaluation has stopped: %v", w.Err)
	w.Env.TimestampUS = at
	if !w.Idle() {
		p.timestampBound = max(p.timestampBound, at)
	}
	w.Flush(b)
	if due := w.NextDue(); due != 0 {
		p.reaper.Wake(due)
	}
}

// handleRedisWrite models a REDIS_WRITE. done gets the reply once it is committed.
func (p *partition) handleRedisWrite(req *proto.RedisRequest, done func(reply []byte)) {
	if p.Current() == nil {
		return
	}
	w, at := p.newRedisWork(), p.nextTimestamp()
	w.Evaluate(req)
	var b engine.BatchBuilder
	p.appendRedisWrites(w, at, &b)
	p.propose(at, &b, func(err proto.ErrCode) {
		if err == proto.ErrOK {
			done(w.Out.B)
		}
	})
}
