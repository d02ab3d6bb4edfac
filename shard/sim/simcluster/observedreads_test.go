package simcluster

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/metasvc/console"
	"pegasus/netcore/metric/metrictest"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard"
)

func pageOf(t *testing.T, c *Cluster, address, path string) []byte {
	conn, err := c.DialRedis(address)
	testenv.Must(t, err)
	defer conn.Close()
	_, err = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", path, address)
	testenv.Must(t, err)
	r, err := http.ReadResponse(bufio.NewReader(conn.Conn), nil)
	testenv.Must(t, err)
	body, err := io.ReadAll(r.Body)
	testenv.Must(t, err)
	return body
}

// sumOf adds up the counters of servers whose names and labels match a pattern.
func sumOf(t *testing.T, c *Cluster, pattern string, addresses ...string) (sum int) {
	matcher := regexp.MustCompile(pattern)
	for _, address := range addresses {
		for name, n := range metrictest.Parse(string(pageOf(t, c, address, "/metrics"))) {
			if matcher.MatchString(name) {
				sum += int(n)
			}
		}
	}
	return sum
}

// localTable has one partition with local reads, and a Redis connection to each secondary.
type localTable struct {
	primary     string
	secondaries []string
	conns       []*RedisConn
}

func newLocalTable(t *testing.T, c *Cluster) localTable {
	members := createRedisTable(t, c, 1, map[string]string{proto.EnvLocalReads: "true"})[0]
	l := localTable{primary: members.PrimaryAddress(), secondaries: members.SecondaryAddresses()}
	for _, address := range l.secondaries {
		l.conns = append(l.conns, dialRedisAt(t, c, address))
	}
	timePipeline(t, dialRedisAt(t, c, l.primary), "set hot v;hset hash a 1;set cold v")
	return l
}

func TestReadsAtSecondariesCountOnce(t *testing.T) {
	Test(t, Options{Links: slowLinks}, func(t *testing.T, c *Cluster) {
		l := newLocalTable(t, c)
		conn, secondary, all := l.conns[0], l.secondaries[0], append(l.secondaries, l.primary)
		timePipeline(t, dialRedisAt(t, c, l.primary), "set brief v px 1500")
		const rounds = 20
		for range rounds {
			timePipeline(t, conn, "hget hash a;hget absent a;strlen brief")
		}

		const served = `^pegasus_table_request_duration_seconds_count\{op="redis_read"`
		testenv.Must(t, Await(5*time.Second, func(context.Context) error {
			if n, tried := sumOf(t, c, served, all...), sumOf(t, c, "secondary_reads", secondary); n != 3*rounds || tried != 3*rounds {
				return fmt.Errorf("of %d reads, %d were served and %d tried at the secondary", 3*rounds, n, tried)
			}
			return nil
		}))
		outcome := func(name string) int { return sumOf(t, c, `secondary_reads_total\{outcome="`+name, secondary) }
		answered, noLease, expiry := outcome("answered"), outcome("no_lease"), outcome("expiry")
		if n := sumOf(t, c, served, secondary); answered != n || answered < rounds || noLease == 0 || expiry < rounds/2 {
			t.Errorf("the secondary has served %d reads: answered %d, no_lease %d, expiry %d", n, answered, noLease, expiry)
		}
		if n := sumOf(t, c, `requests_failed_total\{class="read"`, all...); n != 0 {
			t.Errorf("%d reads count as failed", n)
		}
		counts := map[string]int{}
		for _, address := range all {
			info, _ := timePipeline(t, dialRedisAt(t, c, address), "info stats")
			for _, m := range regexp.MustCompile(`keyspace_(\w+):(\d+)`).FindAllStringSubmatch(string(info.Text), -1) {
				n, _ := strconv.Atoi(m[2])
				counts[m[1]] += n
			}
		}
		if counts["hits"] != 2*rounds || counts["misses"] != rounds {
			t.Errorf("INFO counts %v in %d rounds", counts, rounds)
		}
	})
}

func TestHotKeyAtSecondariesIsFound(t *testing.T) {
	Test(t, Options{Links: slowLinks}, func(t *testing.T, c *Cluster) {
		l := newLocalTable(t, c)
		detect := func(action string) (string, error) {
			return c.Shell(t.Context(), "detect_hotkey", "-a", "1", "-p", "0", "-t", "read", "-c", action)
		}
		_, err := detect("start")
		testenv.Must(t, err)
		// Each secondary gets about 200 reads per second, for two periods of the hot keys.
		for began := time.Now(); time.Since(began) < 24*time.Second; {
			for _, conn := range l.conns {
				timePipeline(t, conn, "get hot;get hot;strlen hot;strlen hot")
			}
		}

		var table console.Partitions
		var overview console.Overview
		testenv.Must(t, json.Unmarshal(pageOf(t, c, c.Metas[0].Address(), "/api/v1/table?name=temp"), &table))
		testenv.Must(t, json.Unmarshal(pageOf(t, c, c.Metas[0].Address(), "/api/v1/overview"), &overview))
		about400 := func(n int64) bool { return n > 340 && n < 420 }
		if reads := table.Table.Traffic.Reads; !about400(reads) || !about400(table.SecondaryReads["answered"]) || len(table.SecondaryReads) != 1 {
			t.Errorf("the table has %d reads per second, and at secondaries %v", reads, table.SecondaryReads)
		}
		for _, hot := range [][]console.Hot{table.Partitions[0].Hot, overview.Hot} {
			if len(hot) != 1 || hot[0].HashKey != "hot" || !about400(hot[0].PerSec) || hot[0].Percent < 90 || hot[0].Node == l.primary {
				t.Errorf("the hot keys are %+v", hot)
			}
		}
		if len(overview.Problems) > 0 {
			t.Errorf("problems: %+v", overview.Problems)
		}
		if out, err := detect("query"); err != nil || !strings.Contains(out, `the hot key is "hot"`) {
			t.Errorf("the detection says %q, %v", out, err)
		}
		_, err = detect("stop")
		testenv.Must(t, err)
		if out, err := detect("query"); err == nil {
			t.Errorf("after its end, the detection says %q", out)
		}
		for _, ids := range [][2]string{{"9", "0"}, {"1", "1"}, {"1", "-1"}} {
			if out, err := c.Shell(t.Context(), "detect_hotkey", "-a", ids[0], "-p", ids[1], "-t", "read", "-c", "start"); err == nil {
				t.Errorf("a detection on the missing partition %v says %q", ids, out)
			}
		}
	})
}

func TestSecondaryExplainsItsReads(t *testing.T) {
	options := Options{Links: slowLinks, ColdShare: 1, Replica: func(o *shard.Options) { o.SlowAfter = 50 * time.Millisecond }}
	Test(t, options, func(t *testing.T, c *Cluster) {
		l := newLocalTable(t, c)
		conn, secondary := l.conns[0], l.secondaries[0]
		for range 20 {
			timePipeline(t, conn, "get hot")
		}
		if out, err := c.Admin.Command(t.Context(), secondary, "trace", "get", "1.0", "absent", ""); err != nil || !strings.Contains(out, `get "absent" took`) {
			t.Errorf("the trace says %q, %v", out, err)
		}
		for _, s := range c.Replicas {
			if s.Address() == secondary {
				defer s.Disk.Slow(120 * time.Millisecond)()
			}
		}
		timePipeline(t, conn, "get cold")
		if out, err := c.Admin.Command(t.Context(), secondary, "slow-log"); err != nil || !strings.Contains(out, "cold") {
			t.Errorf("the slow log says %q, %v", out, err)
		}
		log, _ := timePipeline(t, dialRedisAt(t, c, l.primary), "slowlog get")
		if len(log.Items) != 1 || string(log.Items[0].Items[3].Items[1].Text) != "cold" {
			t.Errorf("SLOWLOG has %+v", log.Items)
		}
	})
}
