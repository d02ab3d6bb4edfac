package redis

import (
	"bufio"
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// Each Sentinel client repeats a write, and then reports its name and the port of its server.
var (
	subscribingClients = []string{"go-redis", "ioredis", "Jedis", "Lettuce"}
	sentinelClients    = append([]string{"redis-py", "Lettuce-plain"}, subscribingClients...)
)

// TestSentinelClientsOutliveTheirServer removes the master, which is also the clients' first
// Sentinel. Behind mapped ports the clients use the Sentinel listeners, otherwise the Redis ports.
func TestSentinelClientsOutliveTheirServer(t *testing.T) {
	testcluster.ShortLeases(t)
	if !allFrameworks() {
		t.Skip("runs with " + envFrameworks + "=all")
	}
	kill := func(r *sentinelRun, master *onebox.Node) {
		r.Must(r.Kill(master.Name))
		r.awaitMove(sentinelClients)
	}
	drain := func(r *sentinelRun, master *onebox.Node) {
		r.Shell().Succeeds(r.t, "pegasus-shell drain "+master.Address)
		r.awaitMove(subscribingClients)
		r.Must(r.RestartDrained(master.Name))
		r.awaitMove(sentinelClients)
	}
	for name, fault := range map[string]func(*sentinelRun, *onebox.Node){
		"killed": kill, "drained": drain, "mapped-killed": kill, "mapped-drained": drain,
		"spread-killed": kill,
		"paused": func(r *sentinelRun, master *onebox.Node) {
			r.Must(r.Pause(master.Name))
			// A plain connection of Lettuce stays open after a timeout, as with Redis.
			r.awaitMove(append([]string{"redis-py"}, subscribingClients...))
			r.Must(r.Resume(master.Name))
		},
	} {
		t.Run(name, func(t *testing.T) {
			layout := single
			if strings.HasPrefix(name, spread) {
				layout = spread
			}
			r := &sentinelRun{cluster: startCluster(t, layout, 3), t: t, ports: map[string]string{}}
			listeners, err := r.Redis()
			must(t, err)
			addresses, sentinels := listeners, listeners
			if strings.HasPrefix(name, "mapped") {
				addresses, sentinels = r.MapRedisPorts()
			}
			first := awaitMaster(t, addresses)
			r.startClients(slices.Concat(sentinels[first:], sentinels[:first]))
			r.await(sentinelClients, "has written", func(port string) bool { return port != "" })
			master := awaitMaster(t, addresses) // another one, if a server has stalled meanwhile
			_, r.removed, _ = net.SplitHostPort(listeners[master])
			fault(r, r.At(r.Replicas()[master]))
		})
	}
}

// awaitMaster waits until all servers name the same master, and returns its index.
func awaitMaster(t *testing.T, addresses []string) (master int) {
	testenv.Eventually(t, "the Sentinels agree", func() bool {
		var named []string
		for _, address := range addresses {
			c := redis.NewSentinelClient(&redis.Options{Addr: address})
			state := c.Master(t.Context(), "mymaster").Val()
			must(t, c.Close())
			if state["num-other-sentinels"] != strconv.Itoa(len(addresses)-1) {
				return false
			}
			named = append(named, net.JoinHostPort(state["ip"], state["port"]))
		}
		master = slices.Index(addresses, named[0])
		return len(slices.Compact(named)) == 1
	})
	return master
}

// sentinelRun is a cluster with running Sentinel clients.
type sentinelRun struct {
	*cluster
	t       *testing.T
	removed string // the port of the master that gets the fault

	mu    sync.Mutex
	ports map[string]string // of each client's latest write
}

func (r *sentinelRun) startClients(addresses []string) {
	python, node, java := installPython(r.t), installNode(r.t), installJava(r.t)
	r.start(python, "client.py", addresses, filepath.Join(python, "bin/python"))
	r.start(node, "client.js", addresses, "node")
	r.start(java, "Clients.java", addresses, "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", "jars/*")
	r.background(func() { r.runGoClient(r.t.Context(), addresses) })
}

// background runs a function that ends with the context of the test.
func (r *sentinelRun) background(fn func()) {
	var running sync.WaitGroup
	r.t.Cleanup(running.Wait)
	running.Go(fn)
}

// start runs a file of testdata/sentinel in an installation until the test ends.
func (r *sentinelRun) start(dir, file string, args []string, interpreter ...string) {
	path, err := filepath.Abs(filepath.Join("testdata", "sentinel", file))
	must(r.t, err)
	cmd := exec.CommandContext(r.t.Context(), interpreter[0], slices.Concat(interpreter[1:], []string{path}, args)...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "NODE_PATH="+filepath.Join(dir, "node_modules"))
	out, err := cmd.StdoutPipe()
	must(r.t, err)
	cmd.Stderr = cmd.Stdout
	must(r.t, cmd.Start())
	r.background(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			r.report(lines.Text())
		}
		err := cmd.Wait()
		if r.t.Context().Err() == nil {
			r.t.Errorf("%s has ended: %v", file, err)
		}
	})
}

func (r *sentinelRun) runGoClient(ctx context.Context, addresses []string) {
	c := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: "mymaster", SentinelAddrs: addresses,
		ReadTimeout: 12 * time.Second, DialTimeout: 15 * time.Second, MaxRetries: -1,
	})
	defer c.Close()
	for pace := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-pace {
		if err := c.Incr(ctx, "go-redis").Err(); err != nil {
			r.report("go-redis failed: " + err.Error())
		} else {
			r.report("go-redis " + c.InfoMap(ctx, "server").Item("Server", "tcp_port"))
		}
	}
}

// report takes a line of a client, and logs it unless it repeats the client's port.
func (r *sentinelRun) report(line string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	name, port, _ := strings.Cut(line, " ")
	if _, err := strconv.Atoi(port); err == nil {
		if r.ports[name] == port {
			return
		}
		r.ports[name] = port
	}
	r.t.Log(time.Now().Format("15:04:05.000"), line)
}

func (r *sentinelRun) await(clients []string, condition string, holds func(port string) bool) {
	for _, name := range clients {
		testenv.Eventually(r.t, name+" "+condition, func() bool {
			r.mu.Lock()
			defer r.mu.Unlock()
			return holds(r.ports[name])
		})
	}
}

// awaitMove waits for a new write of each client through another server.
func (r *sentinelRun) awaitMove(clients []string) {
	r.mu.Lock()
	clear(r.ports)
	r.mu.Unlock()
	r.await(clients, "writes through another server", func(port string) bool { return port != "" && port != r.removed })
}
