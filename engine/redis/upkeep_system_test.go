//go:build system

package redis

import (
	"slices"
	"strings"
	"testing"

	"pegasus/engine/redis/redistest"
)

// The keys are large enough for new generations, merging scans and reading ahead.
func TestUpkeepLikeRedis(t *testing.T) {
	t.Parallel()
	compareLargeKeys(t, func(t *testing.T) target { return newClockedBench(t) })
}

func compareLargeKeys(t *testing.T, newTarget targetMaker) {
	const n = 6000
	original := redistest.Dial(t, redistest.StartNewest(t))
	b := newTarget(t)
	both := func(template string) {
		t.Helper()
		req := widen(template, n)
		if req.Together {
			original.Send(slices.Concat([]byte("multi\r\n"), req.Commands, []byte("exec\r\n")))
			for range n + 1 {
				original.Reply()
			}
		} else {
			original.Send(req.Commands)
		}
		want := shown(original.Reply())
		got := shown(b.run(req))
		if template[0] == 'x' {
			got, want = maskStreamReply(got), maskStreamReply(want)
		}
		if got != want {
			t.Fatalf("%s\n got %.300s\nwant %.300s", template, got, want)
		}
	}
	for _, template := range append(upkeepKeys(n), "pexpireat @z 4000000000123", "xgroup create @x late 3000",
		"xreadgroup group late c0 count 2500 streams @x >", "xack @x g [1#]", "xdel @x 77 4000") {
		both(template)
	}
	const (
		sorted = ",zrange @k 0 -1 withscores,zrank @k e5999,zcount @k 10 5990,pexpiretime @k,zadd @k 7 new,zrange @k 0 9"
		set    = ",sort @k alpha"
		stream = ",xlen @k,xrange @k - + count 9,xpending @k g,xpending @k g - + 9000,xpending @k g - + 1100 c1,xpending @k late"
	)
	for _, commands := range []string{
		"@z,zremrangebyscore @k 20 (5900" + sorted, "@z,zremrangebyscore @k -inf 4097" + sorted, "@z,zremrangebyscore @k 0 4095" + sorted,
		"@z,zremrangebyrank @k 3 -9" + sorted, "@z,zpopmin @k 5000" + sorted, "@z,zmpop 1 @k max count 5000" + sorted, "@z,zpopmax @k N" + sorted,
		"@lex,zremrangebylex @k (e11 (e95" + sorted, "@lex,zremrangebylex @k - (e95" + sorted,
		"@s,sinterstore @k @k @s2" + set, "@s,sdiffstore @k @k @s2" + set, "@s2,sdiffstore @k @k @s" + set, "@s,sintercard 2 @k @s2",
		"@z,zinterstore @k 3 @k @s2 @lex weights 2 3 4" + sorted, "@z,zdiffstore @k 2 @k @s2" + sorted,
		"@z,zunionstore @k 3 @s2 @k @lex aggregate min" + sorted, "@z,zremrangebyrank @k 20 -1,zinter 2 @z @k withscores,zdiff 2 @k @s2",
		"@l,lpop @k 2000,rpop @k 2000,lmpop 1 @k right count N,exists @k",
		"@x,xgroup delconsumer @k g c0" + stream, "@x,xtrim @k delref minid 5000" + stream, "@x,xtrim @k acked maxlen 10" + stream,
		"@x,xgroup destroy @k g,xadd @k acked maxlen 10 7000 f v,xrange @k - + count 9", "@x,xinfo stream @k full count 1100",
	} {
		source, rest, _ := strings.Cut(commands, ",")
		both("copy " + source + " @k replace")
		for template := range strings.SplitSeq(rest, ",") {
			both(template)
		}
		store, ok := b.(*bench)
		for i := 0; ok && i < 2; i++ {
			if problems := store.problems("{t}k"); len(problems) > 0 {
				t.Fatalf("%s: %q", commands, problems)
			}
			store.reapAll()
		}
	}
}
