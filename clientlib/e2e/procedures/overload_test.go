package procedures

import (
	"regexp"
	"strings"
	"sync"
	"testing"

	"pegasus/clientlib/e2e/internal/site"
	"pegasus/netcore/testenv"
)

// noisyClients connects to the first host, and selects the new table noisy.
func noisyClients(t *testing.T, s *site.Site, n int) (conns []*site.RedisConn) {
	s.Shell("create noisy -p 1")
	for range n {
		conn := s.Redis("db1:6379")
		testenv.Succeeds(t, "SELECT", func() error {
			_, err := conn.Do("SELECT", "noisy")
			return err
		})
		conns = append(conns, conn)
	}
	return conns
}

func TestOverloadIsTracedToItsTable(t *testing.T) {
	follow(t, "overload.md#finding-the-cause", site.Options{}, func(s *site.Site, p *procedure) {
		conns := noisyClients(t, s, 32)
		var flood sync.WaitGroup
		stop := func() {
			for _, conn := range conns {
				conn.Close()
			}
			flood.Wait()
		}
		defer stop()
		for _, conn := range conns {
			flood.Go(func() {
				for {
					if reply, _ := conn.Do("EVAL_RO", "while true do end", "1", "k"); !reply.IsError() {
						return // the connection is closed
					}
				}
			})
		}
		s.AwaitProblem(`overloaded .*table noisy`)
		p.Step(1)
		s.Await(p.Code("server_stat"), p.Code("busy_pct"))
		s.Await(p.Code("pegasus-shell app_stat"), `(?m)^noisy .* [1-9]\d+\.\d\d +\S+ +\S+$`) // busy_pct is 10 or more
		p.Skip("queue_delay_longest")
		p.Step(2)
		s.Await(p.Code("slow_log"), `noisy redis_read .* took .*\b`+p.Code("store")+"=")
		p.Skip("queue", "lane")
		p.Step(3)
		s.Await(p.Code("app_stat -a", "temp", "noisy"), `(?m)^ *0 .*:34801`)
	})
}

func TestKillingTheOwnersConnectionsFreesMemory(t *testing.T) {
	testenv.Program(t, "curl")
	o := site.Options{Replica: "[limits]\nmax_memory = \"80MiB\"\nmax_replies = \"64MiB\""}
	follow(t, "overload.md#memory", o, func(s *site.Site, p *procedure) {
		conns := noisyClients(t, s, 8)
		for _, conn := range conns {
			conn.Must("MULTI")
		}
		testenv.Succeeds(t, "health to name the owner", func() error {
			for _, conn := range conns {
				_, _ = conn.Do("ECHO", strings.Repeat("x", 500_000)) // refused once the memory is used up
			}
			_, err := s.Try(`(pegasus-shell health || true) | tee /dev/stderr | grep 'memory_exhausted.*"noisy"'`)
			return err
		})
		p.Step(1)
		operator := s.Redis("db1:6379")
		send := func(command string, args ...string) string {
			words := strings.Fields(command)
			return string(operator.Must(words[0], append(words[1:], args...)...).Text)
		}
		list := send(p.Code("CLIENT LIST"))
		for _, field := range []string{"omem", "qbuf"} {
			if !strings.Contains(list, " "+p.Code(field)+"=") {
				t.Errorf("no field %s:\n%s", field, list)
			}
		}
		s.Await(`curl -fsS --cacert mine/ca.pem -u "admin:$(cat mine/admin.password)" https://db1:34801`+p.Code("/clients"), p.Code("memory_bytes")+`":\d{7}`)
		large := regexp.MustCompile(`(?m)^id=(\d+) .*`+p.Code("multi-mem")+`=\d{6,} .*`+p.Code("tot-mem")+`=\d{6,}`).FindAllStringSubmatch(list, -1)
		if len(large) == 0 {
			t.Fatalf("no connection holds much memory:\n%s", list)
		}
		for _, m := range large {
			send(p.Code("CLIENT KILL"), "ID", m[1])
		}
		s.Await("pegasus-shell health")
		p.Step(2)
		for _, h := range s.Hosts {
			h.Set(site.Replica, p.Code("limits.max_memory")+` = "512MiB"`+"\n"+p.Code("limits.max_replies")+` = "128MiB"`)
		}
		restartReplicas(s)
		conn := s.Redis("db1:6379")
		conn.Must("MULTI")
		for range 40 {
			conn.Must("ECHO", strings.Repeat("x", 500_000))
		}
		conn.Must("DISCARD")
	})
}
