package redisserver

import (
	"bytes"
	"fmt"
	"slices"

	"pegasus/engine"
	"pegasus/engine/geoindex"
	"pegasus/engine/redis"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// maxGeoWriters is the number of points that a command changes concurrently.
const maxGeoWriters = 16

// writeStrings executes a command that may move a point or prolong its life, key by key.
func (p *geoExecutor) writeStrings(cmd *redis.Command, words [][]byte) verdict {
	if cmd.Split != redis.Whole && (len(words)-1)%cmd.Keys.Step != 0 {
		return verdict(cmd.ArityError(words[0]))
	}
	parts := [][][]byte{words}
	if cmd.Split != redis.Whole {
		parts = nil
		for part := range slices.Chunk(words[1:], cmd.Keys.Step) {
			parts = append(parts, append([][]byte{words[0]}, part...))
		}
	}
	a := pendingReply{split: cmd.Split, parts: make([][]byte, len(parts))}
	return p.writeAll(parts, func(t *geoindex.Tables, i int) (err error) {
		_, a.parts[i], err = p.writeString(t, parts[i], cmd.Points)
		if err == nil && a.parts[i][0] == '-' {
			return encodedError(a.parts[i])
		}
		return err
	}, func() []byte {
		if cmd.Split == redis.Whole {
			return a.parts[0]
		}
		return mergeParts(&a, p.conn.v3)
	})
}

// add executes GEOADD. Without options it behaves like the Apache Pegasus Redis proxy: it
// skips invalid positions and counts all others.
func (p *geoExecutor) add(_ *redis.Command, words [][]byte) verdict {
	a, ok := redis.ReadGeoAdd(words)
	plain := len(a.Places) == len(words)-2
	switch {
	case !ok && plain:
		return "ERR wrong number of arguments for 'geoadd' command"
	case !ok:
		return "ERR syntax error"
	}
	var sets [][][]byte
	for place := range slices.Chunk(a.Places, 3) {
		at, problem := redis.OfPoints.Point(place)
		if problem != "" && !plain {
			return verdict(problem)
		} else if problem != "" {
			continue
		}
		set := [][]byte{[]byte("set"), place[2], p.conn.server.GeoLayout.Value(at)}
		if a.NX {
			set = append(set, []byte("nx"))
		} else if a.XX {
			set = append(set, []byte("xx"))
		}
		sets = append(sets, set)
	}
	count := int64(0)
	return p.writeAll(sets, func(t *geoindex.Tables, i int) error {
		old, reply, err := p.writeString(t, sets[i], redis.PointInWord2)
		switch {
		case err != nil:
			return err
		case reply[0] == '-':
			return encodedError(reply)
		case reply[0] == '+' && (plain || old == nil || a.CH && !bytes.Equal(old, sets[i][2])):
			count++
		}
		return nil
	}, func() []byte { return fmt.Appendf(nil, ":%d\r\n", count) })
}

// writeAll calls write for each single-key command, in order for the same key. The first error
// stops it and replaces the reply, which then says whether other keys have been written.
func (p *geoExecutor) writeAll(commands [][][]byte, write func(t *geoindex.Tables, i int) error, reply func() []byte) verdict {
	var failed error
	anyExecuted := false
	lanes := make([][]int, min(maxGeoWriters, max(len(commands), 1)))
	for i, words := range commands {
		if len(words[1]) > engine.MaxHashKeyLen {
			failed = errLongKey
		}
		lane := proto.KeyHash(words[1]) % uint64(len(lanes))
		lanes[lane] = append(lanes[lane], i)
	}
	p.runTasks(len(lanes), 0, func(t *geoindex.Tables) {
		mine := lanes[0]
		lanes = lanes[1:]
		for ; len(mine) > 0 && failed == nil; mine = mine[1:] {
			if err := write(t, mine[0]); err != nil {
				failed = err
			} else {
				anyExecuted = true
			}
		}
	}, func() []byte {
		if failed == nil {
			return reply()
		}
		failure := errorReply(failed)
		if anyExecuted && !hasUnknownOutcome(failure, true) {
			return partialFailureReply(failure)
		}
		return failure
	})
	return proceed
}

// writeString has the key's primary execute a command after the index has been prepared for the
// result. It returns the previous string and the reply.
func (p *geoExecutor) writeString(t *geoindex.Tables, words [][]byte, rule redis.PointRule) (was, reply []byte, err error) {
	key := redis.StringKey(words[1])
	next := func(old []byte) []byte {
		switch rule {
		case redis.PointKept:
			return old
		case redis.PointRemoved:
			return nil
		case redis.PointInWord3:
			return words[3]
		case redis.PointInPayload:
			return redis.RestoredString(words)
		}
		return words[2]
	}
	err = t.Change(key, next, func(old []byte) (done bool, err error) {
		guard := [][]byte{[]byte(redis.IfStill), words[1], []byte("1"), old}
		if old == nil {
			guard[2] = []byte("0")
		}
		req := proto.RedisRequest{Commands: resp.AppendCommand(nil, append(guard, words...)...)}
		r := []geoindex.Request{{Code: proto.CodeRedisWrite, Hash: proto.KeyHash(key.Hash), Args: p.conn.encodeRequest(&p.conn.db.scope, nil, key.Hash, &req)}}
		t.Store.Do(r)
		if r[0].Err != nil {
			return false, r[0].Err
		}
		var m proto.ReadResponse
		if err := m.DecodeResult(r[0].Result); err != nil || m.Error != proto.StorageOK || len(m.Value) == 0 {
			return false, fmt.Errorf("internal error %d", m.Error)
		}
		was, reply = old, m.Value
		return string(reply) != redis.NotStill, nil
	})
	return was, reply, err
}
