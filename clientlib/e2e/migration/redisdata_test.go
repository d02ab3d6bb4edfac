package migration

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"pegasus/clientlib/e2e/internal/fixture"
)

// fillRedis writes keys of every kind, in its small and its large encodings.
func fillRedis(s fixture.Redis) {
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
				s.Must(command...)
				if form == "texts" {
					s.Must("PEXPIREAT", key, 1000*(fixture.FarAway+size)+500)
				}
			}
		}
	}
	s.Must("MSET", "", "the empty key", "empty", "", "byte", -7, "short", 30000, "word", -2000000000, "long", int64(1)<<60,
		"\xff\x00 {}", strings.Repeat("packed ", 999), "in parts", strings.Repeat("0123456789", 150_000))
	s.Must("EXPIREAT", "in parts", fixture.FarAway)
	for _, size := range []int{0, 9, 2500} {
		fixture.FillStream(s, fmt.Sprint("stream", size), size)
	}
	s.Must("EXPIREAT", "stream2500", fixture.FarAway)
	s.Must("ZADD", "edges", "inf", "up", "-inf", "down", "1e-300", "", "123456789012345678", "whole")
	s.Must("RPUSH", "long elements", strings.Repeat("x", 300_000), "", strings.Repeat("y", 20_000))
	if s.Knows("hpexpireat") {
		for key, value := range map[string]string{"fields small": "v", "fields large": strings.Repeat("v", 200)} {
			s.Must("HSET", key, "a", value, "b", value, "c", value)
			s.Must("HEXPIREAT", key, fixture.FarAway, "FIELDS", 1, "a")
			s.Must("HEXPIREAT", key, fixture.FarAway+77, "FIELDS", 1, "b")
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
			word = fmt.Sprint(fixture.FarAway + r.IntN(1000))
		case 'f':
			word = fmt.Sprint("fields", r.IntN(4))
		default:
			word = fmt.Sprintf([]string{"%c%d", "%c{tag}%d"}[r.IntN(2)], kind, r.IntN(12))
		}
		parts[i+1] = word + part[1:]
	}
	return strings.Join(parts, "")
}
