package keymoves

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

// putRecord writes a record of a Redis key natively, as tools did that knew nothing of keys.
func putRecord(t *testing.T, tb *clientlib.Table, name, sortKey, value string) {
	t.Helper()
	hashKey := keystore.LayoutNamed(tb.RedisLayout()).HashKey([]byte(name))
	if string(hashKey) != name {
		sortKey = "\x00{" + string([]byte{byte(len(name) >> 8), byte(len(name))}) + name + sortKey
	}
	if err := tb.Set(testcluster.Context(t), hashKey, []byte(sortKey), []byte(value)); err != nil {
		t.Fatal(err)
	}
}

const headSortKey = "\x00h"

func TestCheckKeysFindsAndRepairsTornKeys(t *testing.T) {
	simulated.Run(t, testCheckKeysFindsAndRepairsTornKeys)
}

func testCheckKeysFindsAndRepairsTornKeys(t *testing.T) {
	s, c := startSite(t, "near")
	for _, layout := range layouts {
		tb := s.create(t, layout)
		native, err := s.client.OpenTable(t.Context(), tb.name)
		c.Must(err)
		big := cmd("SADD", "big")
		for i := range 5000 {
			big = append(big, fmt.Sprint(i))
		}
		const binary = "{a}\x1b[2J\n\xff"
		tb.store(t, []command{
			cmd("DEL", "list"), cmd("RPUSH", "list", "a", "b"), cmd("SADD", binary, "a", "b"), cmd("ZADD", "zset", 10, "ann", 20, "bob"),
			cmd("HSET", "whole", "f", "v"), big,
		})
		tb.run(t, "check_keys TABLE --wait", "keys checked: 5; all are well formed")

		putRecord(t, native, binary, headSortKey, "set 4")
		putRecord(t, native, "big", headSortKey, "set 7")
		putRecord(t, native, "list", headSortKey, "list 0 5")
		putRecord(t, native, "zset", "\x00s\xc0\x3e\x00\x00\x00\x00\x00\x00ann", "") // a second score, 30
		quoted := `"{a}\x1B[2J\n\xFF" in ` + tb.name
		for _, table := range []string{tb.name, ""} {
			s.shell.Fails(t, "pegasus-shell check_keys --wait "+table, "4 malformed", quoted, `"big"`, `"list"`, `"zset"`)
		}
		tb.run(t, "check_keys TABLE --repair --wait --yes", "4 repaired", quoted, "all are well formed")
		tb.run(t, "check_keys TABLE --wait", "keys checked: 5; all are well formed")
		for line, want := range map[string]string{
			"SCARD big": "5000", "LRANGE list 0 -1": "[a b]", "ZRANGEBYSCORE zset -inf +inf WITHSCORES": "[ann 10 bob 20]", "HGETALL whole": "[f v]",
		} {
			if got := render(tb.do(strings.Fields(line))); got != want {
				t.Errorf("layout %s: %s is %s after the repair, want %s", layout, line, got, want)
			}
		}
	}
	s.shell.Fails(t, "pegasus-shell check_keys --repair --yes", "needs the name of a table")
	if _, err := admin.New(s.client).RepairKeys(t.Context(), ""); err == nil {
		t.Error("a repair of all tables was accepted")
	}
}

func TestCheckKeysSurvivesSplitAndFailures(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	c := testcluster.Start(t, onebox.Options{Secure: true, NoTables: true})
	shell, client := c.Shell(), c.Connect()
	shell.Succeeds(t, "pegasus-shell create t -p 2")
	native, err := client.OpenTable(t.Context(), "t")
	c.Must(err)
	var keyOfPartition [2]string
	for i := range 20 {
		name := fmt.Sprint("k", i)
		putRecord(t, native, name, "member", "")
		putRecord(t, native, name, headSortKey, "set 3")
		keyOfPartition[proto.KeyHash([]byte(name))%2] = name
	}

	// The job cannot end while the table refuses requests.
	shell.Succeeds(t, "pegasus-shell -t t set_app_envs replica.deny_client_request 'reconfig*all'")
	for _, name := range keyOfPartition {
		shell.AwaitFailure(t, "pegasus-shell --timeout 1s -t t get "+name+" member", "INVALID_STATE")
	}
	a := admin.New(client)
	job, err := a.RepairKeys(t.Context(), "t")
	c.Must(err)
	id := fmt.Sprint(job.ID)
	shell.AwaitSuccess(t, "pegasus-shell job "+id, "running", "of table t:")
	shell.Fails(t, "pegasus-shell check_keys t", "already running")
	shell.Succeeds(t, "pegasus-shell pause_job "+id, "paused")
	leader, err := client.MetaLeader(t.Context())
	c.Must(err)
	c.Must(c.Kill(c.At(leader).Name))
	shell.AwaitSuccess(t, "pegasus-shell resume_job "+id, "running")
	shell.AwaitSuccess(t, "pegasus-shell job "+id, "of table t:")
	shell.Succeeds(t, "pegasus-shell split t --wait --yes")
	c.Must(c.Kill(c.Members("t")[0][0].Name))
	shell.Succeeds(t, "pegasus-shell -t t del_app_envs replica.deny_client_request")
	shell.AwaitSuccess(t, "pegasus-shell job "+id, "done", "keys checked: 20; 20 repaired", "and 12 more", "all are well formed")
	shell.Succeeds(t, "pegasus-shell check_keys t --wait", "keys checked: 20; all are well formed")
}
