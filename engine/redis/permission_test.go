package redis

import (
	"strings"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

func TestNeedsRead(t *testing.T) {
	for _, c := range Commands() {
		if c.writeOnly && !c.Write {
			t.Errorf("%s is marked as write-only and is no write command", c.Name)
		}
	}
	var in Inspector
	for script, want := range map[string]bool{
		"SET k v": false, "SET get get EX 5": false, "SET k v gEt": true, "SET k v EX 5 GET": true,
		"ZADD k NX 1 incr": false, "ZADD k xx INCR 1 m": true, "ZADD k \u0131ncr 1 m": true,
		"ZADD k GT 1 ch": false, "ZADD k XX GT CH 1 m": true, "GEOADD k NX 1 1 ch": false, "GEOADD k ch 1 1 m": true,
		"SADD k a; SREM k a": false, "HSET k f v; DEL k; RPUSH k a": false, "DEL k; HGETALL k": true, Watched + " k digest; DEL k": true,
		"SET k v IFEQ old": true, "SET k ifeq": false, "DELEX k": false, "DELEX k IFNE v": true, "PFADD k a": false,
		"HSETEX k FNX FIELDS 1 f v": false, "HGETEX k FIELDS 1 f": true, "MSETEX 1 k v NX": false, "DELIFEQ k v": true,
		"XDELEX k ACKED IDS 1 1": false, "XACKDEL k g IDS 1 1": false,
		"PFMERGE k l": true, "BITFIELD k SET u8 0 1": true, "SORT k STORE l": true,
		"GETEX k": true, "GETDEL k": true, "GETSET k v": true, "INCRBY k 0": true, "HINCRBY k f 0": true, "SETBIT k 0 1": true,
		"LPOP k": true, "SPOP k": true, "ZPOPMIN k": true, "COPY k l": true, "RENAME k l": true, "SUNIONSTORE k l": true,
		"GEORADIUS k 0 0 1 km": true, FirstOf + " lpop k": true, "NOSUCHCOMMAND": true,
	} {
		var w resp.Writer
		for command := range strings.SplitSeq(script, ";") {
			words := strings.Fields(command)
			w.Array(len(words))
			for _, word := range words {
				w.Bulk([]byte(word))
			}
		}
		req := proto.RedisRequest{HashKey: []byte("k"), Commands: w.B, Together: strings.Contains(script, ";")}
		args := req.AppendArgs(nil)
		if got := in.NeedsRead(args); got != want {
			t.Errorf("%s: needs read: %v, want %v", script, got, want)
		}
		if script == "SET get get EX 5" {
			if n := testing.AllocsPerRun(10, func() { in.NeedsRead(args) }); n != 0 {
				t.Errorf("%s: %v allocations", script, n)
			}
		}
	}
}
