package redis

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// templates are commands for the comparison with a real Redis. K is a key, F a field or member, V a
// value, N a small number, S a score, I an index; G is a key of places, X a longitude, Y a
// latitude, R a length; L is an end of a range of names.
var templates = []string{
	"set K V", "set K V nx", "set K V xx", "set K V get", "set K V keepttl", "set K V ex 1000", "get K", "setnx K V", "setex K 1000 V",
	"psetex K 1000000 V", "getset K V", "getdel K", "getex K ex 1000", "getex K persist", "getex K", "mget K K K", "mset K V K V", "msetnx K V K V",
	"append K V", "strlen K", "getrange K I I", "setrange K N V", "incr K", "decr K", "incrby K I", "decrby K I", "incrbyfloat K S",
	"setbit K N 1", "setbit K N 0", "getbit K N", "bitcount K", "bitcount K I I", "bitcount K I I bit", "bitpos K 1", "bitpos K 0", "bitpos K 1 I", "bitpos K 0 I I",
	"bitop and K K K", "bitop or K K K", "bitop xor K K K", "bitop not K K",
	"del K", "del K K", "unlink K", "exists K K K", "touch K", "type K", "ttl K", "expiretime K", "expire K 1000", "expire K 2000 nx", "expire K 2000 xx", "expire K 3000 gt", "expire K 500 lt",
	"expire K -1", "persist K", "rename K K", "renamenx K K", "copy K K", "copy K K replace",
	"hset K F V", "hset K F V F V", "hmset K F V", "hsetnx K F V", "hget K F", "hmget K F F F", "hgetall K", "hkeys K", "hvals K", "hlen K", "hexists K F", "hstrlen K F",
	"hdel K F", "hdel K F F", "hincrby K F I", "hincrbyfloat K F S", "hscan K 0", "hscan K 0 match [ab]* count 100",
	"hexpire K 500 fields 1 F", "hexpire K 700 gt fields 2 F F", "httl K fields 2 F F", "hpersist K fields 1 F",
	"sadd K F", "sadd K F F F", "srem K F", "srem K F F", "sismember K F", "smismember K F F", "smembers K", "scard K", "smove K K F", "spop K 100",
	"sinter K K", "sunion K K", "sdiff K K", "sinterstore K K K", "sunionstore K K K", "sdiffstore K K K", "sintercard 2 K K", "sintercard 2 K K limit 1", "sscan K 0",
	"zadd K S F", "zadd K S F S F", "zadd K nx S F", "zadd K xx S F", "zadd K gt ch S F", "zadd K lt ch S F", "zadd K incr S F", "zincrby K S F", "zrem K F", "zrem K F F",
	"zcard K", "zscore K F", "zmscore K F F", "zrank K F", "zrevrank K F", "zcount K S S", "zcount K (S S", "zcount K -inf +inf",
	"zrange K I I", "zrange K I I withscores", "zrange K I I rev", "zrevrange K I I withscores", "zrangebyscore K S S", "zrangebyscore K -inf (S withscores limit 1 2",
	"zrevrangebyscore K +inf S limit 0 -1", "zrange K S +inf byscore", "zrangestore K K I I", "zpopmin K", "zpopmax K 2", "zremrangebyrank K I I", "zremrangebyscore K S S",
	"zunion 2 K K withscores", "zinter 2 K K weights 2 3 withscores", "zdiff 2 K K", "zunionstore K 2 K K aggregate max", "zinterstore K 2 K K aggregate min", "zdiffstore K 2 K K",
	"zintercard 2 K K", "zscan K 0",
	"zadd {t}names 0 F 0 F", "zrangebylex {t}names L L", "zrevrangebylex {t}names L L limit 1 2", "zlexcount {t}names L L", "zremrangebylex {t}names L L",
	"geoadd G X Y F", "geoadd G ch X Y F X Y F X Y F", "geoadd G nx X Y F", "geoadd G xx ch X Y F", "geoadd G X 86 F", "zrem G F", "zscore G F", "geopos G F F", "geohash G F F",
	"geodist G F F", "geodist G F F mi", "georadius G X Y R km withdist withhash withcoord asc", "georadius_ro G X Y R mi count 2", "geopos V", "geodist G F F V",
	"geosearch G fromlonlat X Y bybox R R km desc withdist", "geosearch G fromlonlat X Y byradius R ft asc", "geosearchstore G G fromlonlat X Y byradius R km",
	"georadiusbymember G F R km asc withdist", "geosearch G frommember F bybox R R km asc count 3", "georadius G X Y R km store G",
	"lpush K V", "rpush K V V", "lpushx K V", "rpushx K V", "lpop K", "rpop K", "lpop K N", "llen K", "lindex K I", "lrange K I I", "lrange K 0 -1", "lset K I V", "ltrim K I I",
	"lrem K I V", "linsert K before V V", "linsert K after V V", "lpos K V", "lpos K V rank -1", "lpos K V count 0", "lmove K K left right", "lmove K K right left", "rpoplpush K K",
}

func fill(template string, r *rand.Rand) string {
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	words := strings.Fields(template)
	for i, w := range words {
		open := strings.HasPrefix(w, "(")
		switch strings.TrimPrefix(w, "(") {
		case "K":
			w = pick("{t}a", "{t}b", "{t}c", "t")
		case "F":
			w = pick("a", "b", "c", "d", `"\x00x"`, `""`)
		case "V":
			w = pick("1", "2", "17", "-3", "abc", "x", "2.5", `"\x00\xff"`) // an empty one is 0 to incr of Pegasus
		case "L":
			w = pick("-", "+", "[", "(", "[a", "(a", "[c", "(d", `"[\x00x"`, `"(\x00x"`)
		case "G":
			w = pick("{t}g", "{t}h")
		case "X":
			w = fmt.Sprint([]float64{-179.9, 0, 13, 179.8}[r.IntN(4)] + r.Float64()/10)
		case "Y":
			w = fmt.Sprint([]float64{-60, -0.05, 38}[r.IntN(3)] + r.Float64()/10)
		case "R":
			w = pick("0.5", "8", "50", "900", "6000", "12000")
		case "N":
			w = fmt.Sprint(r.IntN(12))
		case "I":
			w = fmt.Sprint(r.IntN(9) - 4)
		case "S":
			w = pick("1", "2", "2.5", "-1", "0", "1e20", "3")
		default:
			open = false
		}
		if open {
			w = "(" + w
		}
		words[i] = w
	}
	return strings.Join(words, " ")
}
