package redis

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
)

// TestRedisFailover pauses one primary and kills the next, while clients of the other servers have
// writes in flight. Each reply must be that of a single execution in the order of its connection.
func TestRedisFailover(t *testing.T) { simulated.Run(t, testRedisFailover) }

func testRedisFailover(t *testing.T) {
	testcluster.ShortLeases(t)
	c := testcluster.Start(t, onebox.Options{Metas: 1, Redis: true, Tables: []onebox.Table{{Name: "r", Partitions: 1, Replicas: 3}}})
	client, err := clientlib.Dial(c.Locate(clientlib.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	ports, err := c.Redis()
	if err != nil {
		t.Fatal(err)
	}
	for round, fault := range []func(...string) error{c.Pause, c.Kill} {
		if err := client.WaitHealthy(ctx, "r", 3); err != nil {
			t.Fatal(err)
		}
		config, err := client.QueryConfig(ctx, "r")
		if err != nil {
			t.Fatal(err)
		}
		leads := slices.Index(c.Replicas(), config.Partitions[0].Primary.String())
		var users []*failoverUser
		for i := range 4 {
			conn := redistest.Dial(t, ports[(leads+1+i%2)%3])
			testenv.Eventually(t, "the server knows the cluster version", func() bool { return conn.Do("dump none")[0] == '$' })
			users = append(users, &failoverUser{Conn: conn, t: t, key: fmt.Sprintf("{%d-%d}", round, i), pops: i >= 2})
		}
		primary := fmt.Sprint("replica", leads+1)
		for batch := range 4 {
			for _, u := range users {
				u.send()
			}
			if batch == 1 {
				users[0].expect(1) // the primary is at work on the rest
				if err := fault(primary); err != nil {
					t.Fatal(err)
				}
			}
			for _, u := range users {
				u.expect(len(u.replies))
			}
		}
		if round == 0 {
			if err := c.Resume(primary); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// failoverUser sends pipelines whose replies it can predict.
type failoverUser struct {
	*redistest.Conn
	t       *testing.T
	key     string
	pops    bool // its commands are blocking pops
	steps   int
	replies []string // expected
}

func (u *failoverUser) send() {
	var commands strings.Builder
	add := func(command, reply string) {
		commands.WriteString(strings.ReplaceAll(command, "#", u.key) + "\r\n")
		u.replies = append(u.replies, strings.ReplaceAll(reply, " ", "\r\n")+"\r\n")
	}
	const steps = 20
	for i := range steps {
		u.steps++
		if u.pops {
			add(fmt.Sprintf("rpush # %03d", u.steps), fmt.Sprint(":", i+1))
			continue
		}
		add("incr #", fmt.Sprint(":", 3*u.steps-2))
		add(`eval "return redis.call('incr', KEYS[1])" 1 #`, fmt.Sprint(":", 3*u.steps-1))
		add("multi", "+OK")
		add("incr #", "+QUEUED")
		add("exec", fmt.Sprint("*1 :", 3*u.steps))
		add("rpush #list x", fmt.Sprint(":", u.steps))
		add("llen #list", fmt.Sprint(":", u.steps))
	}
	for i := 0; u.pops && i < steps; i++ {
		add("blpop # 0", fmt.Sprintf("*2 $%d %s $3 %03d", len(u.key), u.key, u.steps-steps+1+i))
	}
	u.Send([]byte(commands.String()))
}

// expect checks the next n replies.
func (u *failoverUser) expect(n int) {
	u.t.Helper()
	for _, want := range u.replies[:n] {
		if got := u.Reply(); got != want {
			u.t.Fatalf("%s: got %q, want %q", u.key, got, want)
		}
	}
	u.replies = u.replies[n:]
}
