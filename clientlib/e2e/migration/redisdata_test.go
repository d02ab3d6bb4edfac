package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
)

// side is a Redis, or the port for Redis of a cluster.
type side struct {
	*redistest.Conn
	t *testing.T
}

func dialSide(t *testing.T, address string) side { return side{redistest.Dial(t, address), t} }

func (s side) ask(words ...any) string {
	s.t.Helper()
	var command [][]byte
	for _, w := range words {
		command = append(command, fmt.Append(nil, w))
	}
	s.Send(resp.AppendCommand(nil, command...))
	return s.Reply()
}

func (s side) must(words ...any) string {
	s.t.Helper()
	reply := s.ask(words...)
	if reply[0] == '-' {
		s.t.Fatalf("%.100v: %s", words[:min(len(words), 4)], reply)
	}
	return reply
}

// knows reports whether a Redis is new enough for a command.
func (s side) knows(command string) bool {
	return strings.Contains(s.must("COMMAND", "INFO", command), command)
}

// leaves are the strings and numbers of a reply.
func leaves(reply string) (all []string) {
	for r, rest, err := resp.Cut([]byte(reply)); err == nil; r, rest, err = resp.Cut(rest) {
		if r.IsNull() {
			all = append(all, "null")
		} else if r.Kind != '*' {
			all = append(all, string(r.Text))
		}
	}
	return all
}

// contents describes all keys of a database. Expiries are in whole seconds, as tables store them,
// if the Redis version reports them.
func (s side) contents(db any, moments, fields bool) map[string]string {
	s.t.Helper()
	s.must("SELECT", db)
	seconds := func(reply string) string {
		ms, _ := strconv.ParseInt(leaves(reply)[0], 10, 64)
		if ms < 0 || !moments {
			return strconv.FormatBool(ms >= 0)
		}
		return strconv.FormatInt((ms+999)/1000, 10)
	}
	all := map[string]string{}
	for _, key := range leaves(s.must("KEYS", "*")) {
		kind := leaves(s.must("TYPE", key))[0]
		var items []string
		switch kind {
		case "string":
			items = leaves(s.must("GET", key))
		case "list":
			items = leaves(s.must("LRANGE", key, 0, -1))
		case "set":
			items = slices.Sorted(slices.Values(leaves(s.must("SMEMBERS", key))))
		case "zset":
			for pair := range slices.Chunk(leaves(s.must("ZRANGE", key, 0, -1, "WITHSCORES")), 2) {
				score, _ := strconv.ParseFloat(pair[1], 64)
				items = append(items, fmt.Sprint(pair[0], "=", score+0))
			}
		case "hash":
			pairs := leaves(s.must("HGETALL", key))
			for pair := range slices.Chunk(pairs, 2) {
				if fields && strings.HasPrefix(key, "fields") {
					pair[1] += " until " + seconds(s.must("HPEXPIRETIME", key, "FIELDS", 1, pair[0]))
				}
				items = append(items, pair[0]+"="+pair[1])
			}
			slices.Sort(items)
		case "stream":
			items = s.stream(key)
		default:
			continue
		}
		expiry := map[bool]string{true: "PEXPIRETIME", false: "PTTL"}[moments]
		all[key] = fmt.Sprintf("%s until %s: %q", kind, seconds(s.must(expiry, key)), items)
	}
	return all
}

// stream describes a stream: its counters, its groups with their pending entries, and its entries.
func (s side) stream(key string) (items []string) {
	s.t.Helper()
	fields := func(reply string, names ...string) (values []string) {
		all := leaves(reply)
		for i, name := range all {
			if slices.Contains(names, name) {
				values = append(values, all[i+1])
			}
		}
		return values
	}
	items = fields(s.must("XINFO", "STREAM", key), "length", "last-generated-id", "max-deleted-entry-id", "entries-added")
	for group := range slices.Chunk(fields(s.must("XINFO", "GROUPS", key), "name", "last-delivered-id"), 2) {
		items = append(items, group...)
		for pending := range slices.Chunk(leaves(s.must("XPENDING", key, group[0], "-", "+", 10_000)), 4) {
			items = append(items, pending[0], pending[1], pending[3]) // without the idle time
		}
	}
	return append(items, leaves(s.must("XRANGE", key, "-", "+"))...)
}

// fillStream writes a stream with gaps, and with groups whose pending entries are partly deleted.
func fillStream(s side, key string, size int) {
	s.must("EVAL", "for i = 1, ARGV[1] do redis.call('xadd', KEYS[1], i .. '-' .. i % 3, 'f' .. i % 7 % 2, i, 'text', '') end", 1, key, size)
	s.must("XGROUP", "CREATE", key, "idle", "$", "MKSTREAM")
	s.must("XGROUP", "CREATE", key, "workers", 0)
	s.must("XREADGROUP", "GROUP", "workers", "ann", "COUNT", size*2/3, "STREAMS", key, ">")
	s.must("XCLAIM", key, "workers", "bob", 0, "3-0", "5-2")
	s.must("XACK", key, "workers", "4-1")
	s.must("XDEL", key, "1-1", "5-2")
}

// same compares databases of a Redis with those of a cluster, and returns how many keys they have.
func same(t *testing.T, redis, port side, dbs ...int) (keys int) {
	t.Helper()
	moments, fields := redis.knows("pexpiretime"), redis.knows("hpexpiretime")
	for _, db := range dbs {
		want, got := redis.contents(db, moments, fields), port.contents(db, moments, fields)
		keys += len(want)
		for key := range got {
			if _, there := want[key]; !there {
				want[key] = ""
			}
		}
		for key := range want {
			if got[key] != want[key] {
				t.Errorf("database %d, key %q:\nRedis has %.300s\nthe table %.300s", db, key, want[key], got[key])
			}
		}
	}
	redis.must("SELECT", 0)
	port.must("SELECT", 0)
	return keys
}

// farAway is a time in the distant future, in Unix seconds.
const farAway = 4_000_000_000

// fillRedis writes keys of every kind, in its small and its large encodings.
func fillRedis(s side) {
	for _, size := range []int{1, 5, 600, 2500} {
		for form, element := range map[string]func(int) any{
			"numbers": func(i int) any { return int64(i-2) * int64(i) * int64(i) * int64(i) * int64(i) * 97 },
			"texts":   func(i int) any { return fmt.Sprintf("\x00%d\r\n%s", i, strings.Repeat("ab", i%7*size%150)) },
		} {
			for _, adder := range []string{"RPUSH", "SADD", "ZADD", "HSET"} {
				key := fmt.Sprint(adder, "{", size, "}", form)
				command := []any{adder, key}
				for i := range size {
					if adder == "ZADD" || adder == "HSET" {
						command = append(command, float64(i-3)/7)
					}
					command = append(command, element(i))
				}
				s.must(command...)
				if form == "texts" {
					s.must("PEXPIREAT", key, 1000*(farAway+size)+500)
				}
			}
		}
	}
	s.must("MSET", "", "the empty key", "empty", "", "byte", -7, "short", 30000, "word", -2000000000, "long", int64(1)<<60,
		"\xff\x00 {}", strings.Repeat("packed ", 999), "in parts", strings.Repeat("0123456789", 150_000))
	s.must("EXPIREAT", "in parts", farAway)
	for _, size := range []int{0, 9, 2500} {
		fillStream(s, fmt.Sprint("stream", size), size)
	}
	s.must("EXPIREAT", "stream2500", farAway)
	s.must("ZADD", "edges", "inf", "up", "-inf", "down", "1e-300", "", "123456789012345678", "whole")
	s.must("RPUSH", "long elements", strings.Repeat("x", 300_000), "", strings.Repeat("y", 20_000))
	if s.knows("hpexpireat") {
		for key, value := range map[string]string{"fields small": "v", "fields large": strings.Repeat("v", 200)} {
			s.must("HSET", key, "a", value, "b", value, "c", value)
			s.must("HEXPIREAT", key, farAway, "FIELDS", 1, "a")
			s.must("HEXPIREAT", key, farAway+77, "FIELDS", 1, "b")
		}
	}
}

// changes are what randomChange picks from: a letter with % stands for a key of that kind, %k for
// any key, %v for a value, %n for a small number and %t for a moment.
var changes = strings.Split(strings.ReplaceAll(`SET %s %v, SET %s %n, SET %s %v NX, SET %s %v XX KEEPTTL, SET %s %v EXAT %t, SETNX %s %v
GETSET %s %v, GETDEL %s, GETEX %s PERSIST, MSET %s %v %s %n, APPEND %s %v, SETRANGE %s %n %v, SETBIT %s %n 1, INCR %c, INCRBY %c %n, DECR %c
INCRBYFLOAT %s 1.5, BITOP OR %s %s %s, BITFIELD %s INCRBY u8 0 %n, PFADD %p %v
HSET %h %v %v, HSET %h %v %n %v %n, HSETNX %h %v %v, HDEL %h %v, HINCRBY %h %v %n, HINCRBYFLOAT %h %v 0.25
HSET %f %v %n, HINCRBY %f %v 1, HEXPIREAT %f %t FIELDS 1 %v, HPERSIST %f FIELDS 1 %v
SADD %e %v %v %n, SADD %e %v, SREM %e %v, SPOP %e, SPOP %e 2, SMOVE %e %e %v, SUNIONSTORE %e %e %e, SINTERSTORE %e %e %e
ZADD %z %n %v %n %v, ZADD %z GT %n %v, ZINCRBY %z 0.1 %v, ZREM %z %v, ZPOPMIN %z, ZPOPMAX %z 2, ZREMRANGEBYSCORE %z 1 %n
ZREMRANGEBYRANK %z 0 0, ZUNIONSTORE %z 2 %z %z, ZMPOP 2 %z %z MIN, GEOADD %z 13.3 38.1 %v
RPUSH %l %v %v %v, LPUSH %l %v, RPUSH %l %v, LPUSHX %l %v, LPOP %l, RPOP %l 2, LSET %l 0 %v, LTRIM %l 0 %n, LREM %l 1 %v, LINSERT %l AFTER %v %v
RPOPLPUSH %l %l, LMOVE %l %l LEFT RIGHT, LMPOP 2 %l %l LEFT, SORT %e ALPHA STORE %l
XADD %x * %v %n, XADD %x * %v %n, XADD %x MAXLEN ~ 0 LIMIT 500 * %v %n, XADD %x MAXLEN 3 * %v %n, XADD %x %n-* a b, XTRIM %x MINID %n, XDEL %x %n
XGROUP CREATE %x g 0 MKSTREAM, XGROUP CREATE %x g 0, XGROUP SETID %x g 0, XGROUP DELCONSUMER %x g %v, XACK %x g %n %n %n
XREADGROUP GROUP g %v COUNT 2 STREAMS %x >, XREADGROUP GROUP g %v NOACK STREAMS %x >, XAUTOCLAIM %x g %v 0 0 COUNT 2
DEL %k %k, UNLINK %k, RENAME %l %l, RENAME %h %s, COPY %z %z REPLACE, COPY %k %k DB 1, MOVE %k 1, MOVE %k 0
EXPIREAT %k %t, EXPIREAT %k %t GT, EXPIREAT %k 1, PERSIST %k, SELECT 0, SELECT 1, PUBLISH news %v
EVAL "redis.call('rpush','%l','%v');redis.call('incr','%c')" 0`, "\n", ", "), ", ")

// randomChange is a line for a Redis, which may well refuse it.
func randomChange(r *rand.Rand) string {
	parts := strings.Split(changes[r.IntN(len(changes))], "%")
	for i, part := range parts[1:] {
		kind, word := part[0], ""
		if kind == 'k' {
			kind = "schezlx"[r.IntN(7)]
		}
		switch kind {
		case 'v':
			word = fmt.Sprint("v", r.IntN(8))
		case 'n':
			word = fmt.Sprint(r.IntN(20))
		case 't':
			word = fmt.Sprint(farAway + r.IntN(1000))
		case 'f':
			word = fmt.Sprint("fields", r.IntN(4))
		default:
			word = fmt.Sprintf([]string{"%c%d", "%c{tag}%d"}[r.IntN(2)], kind, r.IntN(12))
		}
		parts[i+1] = word + part[1:]
	}
	return strings.Join(parts, "")
}
