package redis

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
)

// addressPattern matches the loopback addresses of a reply, as one string or as two elements.
var addressPattern = regexp.MustCompile(`127\.0\.0\.1(?::|\r\n:|\r\n\$\d+\r\n|\r\n\$4\r\nport\r\n\$\d+\r\n)(\d+)`)

// awaitAddresses waits until the reply to a command has exactly the wanted addresses.
func awaitAddresses(t *testing.T, conn *redistest.Conn, command string, want ...string) {
	t.Helper()
	want = slices.Sorted(slices.Values(want))
	testenv.Succeeds(t, command+" has the mapped addresses", func() error {
		var got []string
		for _, match := range addressPattern.FindAllStringSubmatch(conn.Do(command), -1) {
			got = append(got, "127.0.0.1:"+match[1])
		}
		slices.Sort(got)
		if !slices.Equal(slices.Compact(got), want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
}

func TestClientsBehindMappedPorts(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	c := testcluster.Start(t, onebox.Options{Metas: 1, Shards: 2, Redis: true, Tables: []onebox.Table{{Name: "s", Partitions: 1, Replicas: 3}}})
	ports, sentinels := c.MapRedisPorts()
	writeAndRead := func(do func(string) string, key string) {
		t.Helper()
		testenv.Eventually(t, key+" is written", func() bool { return do("set "+key+" "+key) == "+OK\r\n" })
		testenv.Eventually(t, key+" is read", func() bool { return strings.HasSuffix(do("get "+key), "\r\n"+key+"\r\n") })
	}

	master := agreedMaster(t, ports, ports)
	client := &slotClient{t, map[string]*redistest.Conn{}}
	for i, port := range ports {
		conn, sentinel := redistest.Dial(t, port), redistest.Dial(t, sentinels[i])
		client.conns[port] = conn
		for _, command := range []string{"cluster slots", "cluster nodes"} {
			awaitAddresses(t, conn, command, ports...)
		}
		awaitAddresses(t, conn, "sentinel sentinels mymaster", slices.Delete(slices.Clone(ports), i, i+1)...)
		awaitAddresses(t, sentinel, "sentinel sentinels mymaster", slices.Delete(slices.Clone(sentinels), i, i+1)...)
		if got := conn.Do("client info"); !strings.Contains(got, " laddr="+port+" ") {
			t.Errorf("the local address is not %s: %s", port, got)
		}
	}
	writeAndRead(client.conns[ports[master]].Do, "sentinel-mode")
	writeAndRead(client.conns[client.owners(ports[0])[0]].Do, "cluster-mode")

	c.Shell().Succeeds(t, "pegasus-shell drop s --yes && pegasus-shell create s -p 4 -e redis.layout=slots")
	c.Settle()
	for _, port := range ports {
		// follow fails the test if MOVED has any other address than a mapped one.
		for i := range 8 {
			writeAndRead(func(line string) string { return client.follow(port, line) }, fmt.Sprint("key", i))
		}
		for slot, owner := range client.owners(port) {
			if !slices.Contains(ports, owner) {
				t.Fatalf("slot %d is at %s, which is not a mapped port", slot, owner)
			}
		}
	}
	testenv.Eventually(t, "two servers redirect a key", func() bool {
		serves := func(port string) bool { return !strings.HasPrefix(client.conns[port].Do("get key0"), "-MOVED ") }
		return len(slices.DeleteFunc(slices.Clone(ports), serves)) == 2
	})

	master = agreedMaster(t, sentinels, ports)
	subscriber := redistest.Dial(t, sentinels[(master+1)%len(ports)])
	subscriber.Do("psubscribe *")
	if got := client.follow(ports[0], "publish news secret"); got != ":0\r\n" {
		t.Errorf("a message of a table reaches the Sentinel listener: %q", got)
	}
	c.Must(c.Kill(c.Names(onebox.Replica)[master]))
	testenv.Eventually(t, "the switch to a mapped port is announced", func() bool {
		words := strings.Fields(lastElement(subscriber))
		return words[1]+":"+words[2] == ports[master] && slices.Contains(ports, words[3]+":"+words[4])
	})
}
