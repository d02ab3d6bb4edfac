package redis

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// The space of large keys is reclaimed, also by another primary and in the halves of a split.
func TestRedisLargeKeysAreReclaimed(t *testing.T) { simulated.Run(t, testRedisLargeKeysAreReclaimed) }

func testRedisLargeKeysAreReclaimed(t *testing.T) {
	testcluster.ShortLeases(t)
	cluster := testcluster.Start(t, onebox.Options{Metas: 1, Redis: true, Tables: []onebox.Table{{Name: "r", Partitions: 1, Replicas: 3}}})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute) // or each call would get only 10 s
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	client, err := cluster.Client()
	must(err)
	defer client.Close()
	table, err := client.OpenTable(ctx, "r")
	must(err)
	ports, err := cluster.Redis()
	must(err)
	conn := redistest.Dial(t, ports[0])
	do := func(line string) (reply string) { // all commands here may be repeated
		t.Helper()
		testenv.Eventually(t, "a reply to "+line[:min(len(line), 30)], func() bool {
			reply = conn.Do(line)
			return reply[0] != '-'
		})
		return reply
	}
	fill := func(command, key string) {
		for from := 0; from < 3000; from += 1000 {
			var line strings.Builder
			for i := from; i < from+1000; i++ {
				fmt.Fprintf(&line, " %d %d", i, i)
			}
			do(command + " " + key + line.String())
		}
	}
	empty := func() error {
		scanner, err := table.GetOrderedScanner(ctx, &clientlib.ScannerOptions{})
		if err != nil {
			return err
		}
		defer scanner.Close()
		for r, err := range scanner.All(ctx) {
			if err == nil {
				err = fmt.Errorf("found the record %q, %q", r.HashKey, r.SortKey)
			}
			return err
		}
		return nil
	}

	fill("zadd", "board")
	do("del board")
	if got := do("zcard board"); got != ":0\r\n" {
		t.Errorf("a deleted key has %q members", got)
	}
	testenv.Succeeds(t, "the records of a deleted key are gone", empty)

	// The record of this string lasts for 999 ms more.
	deadline := time.Now().Truncate(time.Second).Add(time.Second + time.Millisecond)
	do(fmt.Sprint("set lock mine pxat ", deadline.UnixMilli()))
	testenv.Eventually(t, "the deadline has passed", func() bool {
		passed := time.Now().After(deadline.Add(5 * time.Millisecond))
		if got := do("get lock") + do("mget lock other"); passed && got != "$-1\r\n*2\r\n$-1\r\n$-1\r\n" {
			t.Errorf("an expired string is %q", got)
		}
		return passed
	})

	// A table that takes no writes reclaims nothing, so the work is left for the new primaries.
	for i := range 4 {
		fill("hset", "h"+strconv.Itoa(i))
	}
	for i := range 4 {
		do("pexpire h" + strconv.Itoa(i) + " 1000")
	}
	a := admin.New(client)
	must(a.SetEnvs(ctx, "r", map[string]string{"replica.deny_client_request": "reconfig*write"}))
	must(a.Split(ctx, "r", 2))
	var primary string
	testenv.Eventually(t, "the split has ended", func() bool {
		config, err := client.QueryConfig(ctx, "r")
		if err != nil || len(config.Partitions) != 2 {
			return false
		}
		primary = config.Partitions[0].Primary.String()
		return slices.Contains(cluster.Replicas(), primary) &&
			!slices.ContainsFunc(config.Partitions, func(p proto.PartitionConfiguration) bool { return p.Ballot < 0 })
	})
	must(client.WaitHealthy(ctx, "r", 3))
	must(cluster.Kill("replica" + strconv.Itoa(1+slices.Index(cluster.Replicas(), primary))))
	must(a.DelEnvs(ctx, "r", "replica.deny_client_request"))
	testenv.Succeeds(t, "the records of expired keys are gone", empty)
}
