package redis

import (
	"slices"
	"strings"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
)

// agreedMaster waits until all Sentinels know each other and name the same one of ports.
func agreedMaster(t *testing.T, sentinels, ports []string) (master int) {
	var conns []*redistest.Conn
	for _, port := range sentinels {
		conns = append(conns, redistest.Dial(t, port))
	}
	testenv.Eventually(t, "the Sentinels agree", func() bool {
		var named []string
		for _, conn := range conns {
			if !strings.HasPrefix(conn.Do("sentinel ckquorum mymaster"), "+OK 3 ") {
				return false
			}
			lines := strings.Split(conn.Do("sentinel get-master-addr-by-name mymaster"), "\r\n")
			if len(lines) < 5 {
				return false
			}
			named = append(named, lines[2]+":"+lines[4])
		}
		master = slices.Index(ports, named[0])
		return master >= 0 && len(slices.Compact(named)) == 1
	})
	return master
}

func TestSentinelsAnnounceADrain(t *testing.T) { alsoSpread(t, drainTheMaster) }

func drainTheMaster(t *testing.T, layout string) {
	c := startInLayout(t, layout, onebox.Options{Metas: 1, Shards: 2, Redis: true, Tables: []onebox.Table{{Name: "s", Partitions: 2, Replicas: 3}}})
	ports, err := c.Redis()
	c.Must(err)
	master := agreedMaster(t, ports, ports)
	discovered := redistest.Dial(t, ports[master])
	testenv.Eventually(t, "the master serves", func() bool { return discovered.Do("mset a 1 b 2") == "+OK\r\n" })
	if role := discovered.Do("role"); !strings.HasPrefix(role, "*3\r\n$6\r\nmaster") { // clients check it
		t.Errorf("the master has the role %q", role)
	}
	var subscribers []*redistest.Conn
	for _, port := range slices.Concat(ports, ports) {
		conn := redistest.Dial(t, port)
		conn.Do("subscribe +switch-master")
		subscribers = append(subscribers, conn)
	}
	publisher := redistest.Dial(t, ports[0])
	testenv.Eventually(t, "a script's event has no receiver", func() bool {
		return publisher.Do("eval return(redis.call(ARGV[1],ARGV[2],1)) 0 publish +switch-master") == ":0\r\n"
	})
	c.Shell().Succeeds(t, "pegasus-shell drain "+c.Replicas()[master])
	want := "mymaster " + strings.ReplaceAll(ports[master], ":", " ") + " "
	for _, conn := range subscribers {
		// The event of a switch at startup may still arrive.
		testenv.Eventually(t, "the switch is announced", func() bool { return strings.HasPrefix(lastElement(conn), want) })
	}
}
