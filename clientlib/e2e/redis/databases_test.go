package redis

import (
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

func TestDatabaseIsAddedWithOneCommand(t *testing.T) {
	t.Parallel()
	w := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 2, Redis: true, Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 2}}})
	ports, err := w.Cluster.Redis()
	w.Cluster.Must(err)
	a, b, listener := fixture.DialRedis(t, ports[0]), fixture.DialRedis(t, ports[1]), fixture.DialRedis(t, ports[1])
	const outOfRange = "-ERR DB index is out of range"

	// The table db5 only happens to have such a name.
	w.Succeeds(t, "pegasus-shell create db5 -p 1; pegasus-shell -t db5 set mine '' safe")
	b.Remedy("SELECT 3", outOfRange)
	w.Succeeds(t, a.Remedy("SELECT 3", outOfRange))
	b.Expect([2]string{"SELECT 3", `^\+OK`}, [2]string{"SET k 1", `^\+OK`}, [2]string{"RENAME k other", `^\+OK`})
	a.Expect(
		[2]string{"SELECT 3", `^\+OK`}, [2]string{"GET other", `1\r\n$`},
		[2]string{"INFO keyspace", "Keyspace\r\ndb3:keys=1,[^\n]*\n\r\n$"}, [2]string{"CONFIG GET databases", `\n4\r\n$`},
		[2]string{"SELECT 2", "^" + outOfRange}, [2]string{"SELECT 5", "^" + outOfRange + ".*redis.numbered=true"},
		[2]string{"SELECT 256", "^" + outOfRange + ".*above 255"}, [2]string{"COPY other copy DB 3", "^:1"},
	)

	listener.Must("PSUBSCRIBE", "__keyevent@*")
	for _, c := range [][2]string{{"db5", "@db5__:set"}, {"3", "@3__:set"}} {
		a.Must("SELECT", c[0])
		a.Must("CONFIG", "SET", "notify-keyspace-events", "E$")
		a.Must("SET", "k", "v")
		if got := listener.Reply(); !strings.Contains(got, c[1]) {
			t.Errorf("notification %q, want %s", got, c[1])
		}
	}
	listener.Close()
	fixture.DialRedis(t, ports[0]).Expect([2]string{"PUBLISH __keyevent@3__:set k", "^-NOPERM"})

	for _, script := range []string{
		"pegasus-shell set_layout db3 none --partitions 2 --yes",
		"pegasus-shell merge db3 --to 1 --yes",
		"pegasus-shell backup db3 local --wait; pegasus-shell drop db3 --yes; pegasus-shell restore -a db3 -b local --wait",
	} {
		w.Succeeds(t, script)
		// A refused SELECT makes the server fetch a new list of the databases.
		b.Expect([2]string{"SELECT 2", "^" + outOfRange}, [2]string{"SELECT 0", `^\+OK`}, [2]string{"SELECT 3", `^\+OK`})
		testenv.Eventually(t, "database 3 has its key after "+script, func() bool { return b.Do("GET other") == "$1\r\n1\r\n" })
	}

	// Server a has not heard of database 9 when it gets FLUSHALL.
	w.Succeeds(t, b.Remedy("SELECT 9", outOfRange))
	b.Expect([2]string{"SELECT 9", `^\+OK`}, [2]string{"SET k 1", `^\+OK`})
	a.Must("FLUSHALL")
	b.Expect([2]string{"DBSIZE", "^:0"}, [2]string{"SELECT 3", `^\+OK`}, [2]string{"DBSIZE", "^:0"})
	w.Succeeds(t, "pegasus-shell -t db5 get mine ''", "safe")

	w.Succeeds(t, "pegasus-shell -t db5 set_app_envs redis.numbered true; pegasus-shell drop db9 --yes")
	b.Expect([2]string{"SELECT 5", `^\+OK`}, [2]string{"GET mine", "safe"}, [2]string{"SELECT 9", "^" + outOfRange})

	b.Must("SELECT", "later")
	w.Succeeds(t, b.Remedy("GET k", "-ERR ERR_APP_NOT_EXIST"))
	testenv.Eventually(t, "the new table serves", func() bool { return b.Do("SET k 1") == "+OK\r\n" })
}
