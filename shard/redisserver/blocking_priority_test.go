package redisserver

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

// These tests use one hash tag. Package clientlib/e2e/redis has those across tags.

func TestWokenPopTakesTheFirstKeyWithAnElement(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	waiter, producer := w.client("blpop {t}high {t}low 0"), w.client("ping")
	producer.send("multi;rpush {t}low l;rpush {t}high h;exec")
	waiter.got(popped("{t}high", "h"))
	producer.send("del {t}low")

	// The first key gets its element after the probe has found it empty.
	waiter.send("blpop {t}high {t}low 0")
	pushHigh := proto.RedisRequest{HashKey: []byte("t"), Commands: encode("rpush {t}high h")}
	w.beforeAttempt = func(req *proto.RedisRequest) {
		if req.Waiter != 0 && !req.Together {
			w.beforeAttempt = nil
			w.serve(sentCall{producer, Call{Code: proto.CodeRedisWrite, Args: pushHigh.AppendArgs(nil)}})
		}
	}
	producer.send("rpush {t}low l")
	waiter.got(popped("{t}high", "h"))
}

func TestPopLeavesAnEarlierKeyToItsOlderWaiter(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		w := newWorld(t, seed)
		older := w.client("blpop {t}high 0")
		w.pass(10 * time.Millisecond)
		younger := w.client("blpop {t}high {t}low 0")
		w.client("multi;rpush {t}low l;rpush {t}high h;exec")
		w.pass(10 * time.Millisecond)
		older.got(popped("{t}high", "h"))
		younger.got(popped("{t}low", "l"))
	}
}

func TestPopYieldsOnlyBrieflyToAStalledWaiter(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.client("blpop {t}high 0").frozen = true
	younger := w.client("blpop {t}high {t}low 0")
	w.client("multi;rpush {t}low l;rpush {t}high h;exec")
	w.pass(4 * maxYieldPause)
	younger.got(popped("{t}high", "h"))
}

func TestOneAttemptSettlesAllReadyKeys(t *testing.T) {
	t.Parallel()
	const n = 1000
	var keys, groups strings.Builder
	for i := range n {
		fmt.Fprintf(&keys, " {t}%d", i)
		fmt.Fprintf(&groups, "xgroup create {t}%d g 0 mkstream;", i)
	}
	for setup, command := range map[string]string{
		"ping":                   "blpop" + keys.String() + " 0",
		groups.String() + "ping": "xreadgroup group g c block 0 streams" + keys.String() + strings.Repeat(" >", n),
	} {
		w := newWorld(t, 1)
		w.client(setup)
		w.writes = 0
		if c := w.client(command); !c.conn.Blocked() || w.writes > 5 {
			t.Errorf("%.10s: %d attempts, and the reply %.100q", command, w.writes, c.out)
		}
	}
}
