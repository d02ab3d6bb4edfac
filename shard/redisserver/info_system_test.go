//go:build system

package redisserver

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
)

func TestCommandAndErrorStatisticsAgreeWithRedis(t *testing.T) {
	t.Parallel()
	const lines = "config resetstat;set a 1;get a;get;lpush a x;incr a;nonsense;select 99;ping 1 2 3;mget a b;" +
		"multi;set b 1;exec;exec;blpop l 0.001;evalsha 0000000000000000000000000000000000000000 0"
	real, c := redistest.Dial(t, redistest.Start(t)), newFleet(t).connect(0, "admin")
	for line := range strings.SplitSeq(lines, ";") {
		real.Do(line)
	}
	counts := func(info string) []string {
		info = regexp.MustCompile(`usec\w*=[\d.]+,|cmdstat_config\S*`).ReplaceAllString(info, "")
		return slices.Sorted(slices.Values(regexp.MustCompile(`(cmdstat|errorstat|total_error)_\S+`).FindAllString(info, -1)))
	}
	got, want := counts(c.lastReply(lines+";info everything")), counts(real.Do("info everything"))
	if !slices.Equal(got, want) || len(got) < 10 {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	c.expect([][2]string{{"info commandstats", `cmdstat_set:calls=2,usec=[1-9]`}, {"info commandstats", `cmdstat_blpop:calls=1,usec=0,`}})
	if text := c.lastReply("info"); strings.Contains(text, "cmdstat") || !strings.Contains(text, "errorstat") {
		t.Errorf("the default sections: %q", text)
	}
}

func TestHitsAndMissesOfEveryReadAgreeWithRedis(t *testing.T) {
	t.Parallel()
	real, stats := redistest.Dial(t, redistest.StartNewest(t)), regexp.MustCompile(`keyspace_hits:\d+\s+keyspace_misses:\d+`)
	for _, cmd := range Commands() {
		line := redistest.Sample(t, cmd.Name, "t")
		words, _ := resp.Split(nil, []byte(line))
		if cmd.Route != redis.ToKeys || cmd.Writes(words) && !strings.HasPrefix(cmd.Name, "get") && cmd.Name != "set" {
			continue
		}
		if cmd.Name == "xread" { // Redis counts each of its keys twice
			continue
		}
		for _, data := range [][]string{nil, commandList(redistest.SampleData)} {
			p := newCountingPartition(t)
			p.do(data...)
			p.Tally = keystore.Tally{}
			p.do(line)
			for _, line := range slices.Concat([]string{"flushall"}, data, []string{"config resetstat", line}) {
				real.Do(line)
			}
			got := fmt.Sprintf("keyspace_hits:%d\r\nkeyspace_misses:%d", p.Hits, p.Misses)
			if want := stats.FindString(real.Do("info stats")); got != want {
				t.Errorf("%s, with data %v: got %q, want %q", line, data != nil, got, want)
			}
		}
	}
}
