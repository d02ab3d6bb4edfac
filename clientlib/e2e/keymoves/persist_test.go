package keymoves

import (
	"path/filepath"
	"testing"

	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

func TestReplicasAgreeOnTheDefaultTTL(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, onebox.Options{Metas: 1, Replicas: 3, Redis: true, Sync: "os"})
	s := siteOf(c, "near")
	s.shell.Succeeds(t, "pegasus-shell create agreed -r 3 -p 2")
	tb := s.open(t, "agreed", "none")
	tb.store(t, []command{cmd("SET", "{k}old", "v"), cmd("SET", "{k}persistent", "v"), cmd("SADD", "{k}set", "m")})
	tb.run(t, "set_app_envs default_ttl 100000")
	testenv.Eventually(t, "the arrival of the setting", func() bool {
		reply, err := tb.transaction(cmd("SET", "{k}probe", ""), cmd("TTL", "{k}probe"))
		return err == nil && reply.At(1).Int() > 0
	})
	tb.store(t, []command{cmd("PERSIST", "{k}persistent"), cmd("SET", "{k}far", "v", "EXAT", 253402300799)})
	compact := func() {
		tb.run(t, "start_manual_compact TABLE --bottommost")
		testenv.Eventually(t, "the compaction", func() bool {
			percent, err := admin.New(tb.client).ManualCompactProgress(testcluster.Context(t), tb.name)
			c.Must(err)
			return percent == 100
		})
	}
	compact()

	deadline := render(tb.do(cmd("PEXPIRETIME", "{k}old")))
	if deadline == "-1" {
		t.Fatal("the older string has got no expiry")
	}
	want := map[string]string{"{k}old": deadline, "{k}persistent": "-1", "{k}set": "-1", "{k}far": "253402300799000"}
	expect := func(when string) {
		t.Helper()
		for key, deadline := range want {
			var got string
			testenv.Succeeds(t, "PEXPIRETIME", func() error {
				reply := tb.do(cmd("PEXPIRETIME", key))
				got = render(reply)
				return failure(reply)
			})
			if got != deadline {
				t.Errorf("%s: the deadline of %s is %s, want %s", when, key, got, deadline)
			}
		}
	}
	primary := c.Members(tb.name)[proto.KeyHash([]byte("k"))%2][0]
	tb.run(t, "drain "+primary.Address+" --yes --wait")
	expect("with another primary")
	c.Must(c.RestartDrained(primary.Name))
	c.Settle()
	tb = s.open(t, tb.name, tb.layout)
	tb.run(t, "merge TABLE --yes")
	compact()
	expect("after a merge and another compaction")

	// An import gives keys without an expiry the default TTL of its table, which has none here.
	file := filepath.Join(t.TempDir(), "keys.jsonl")
	tb.run(t, "export "+file)
	tb = s.create(t, "single")
	tb.run(t, "import "+file)
	expect("after an import")
}
