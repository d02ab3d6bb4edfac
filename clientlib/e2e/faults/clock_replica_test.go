package faults

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
)

// expiryWorld is a cluster with keys that expire in 30 days, and one server whose clock is stepped.
type expiryWorld struct {
	*world
	wrong string
	redis *redistest.Conn // to that server
	keys  []string
}

// expiryKeys is the number of keys of each type: enough for every partition to have some.
const expiryKeys = 16

func openExpiry(t *testing.T) *expiryWorld {
	tables := []onebox.Table{{Name: table, Partitions: partitions, Replicas: replicas}}
	c := testcluster.Start(t, onebox.Options{Metas: 1, Redis: true, SmallLog: true, Tables: tables})
	w := &expiryWorld{world: &world{Cluster: c, t: t, client: c.Connect()}}
	w.wrong = w.busiest()
	w.dial()
	var members strings.Builder
	for i := range 1100 { // above the size from which the reaper deletes a set
		fmt.Fprint(&members, " ", i)
	}
	for i := range expiryKeys {
		for command, args := range map[string]string{"set": " v", "sadd": members.String(), "xadd": " * f v"} {
			key := command + strconv.Itoa(i)
			w.do(command + " " + key + args)
			w.do("expire " + key + " 2592000")
			w.keys = append(w.keys, key)
		}
	}
	return w
}

func (w *expiryWorld) dial() {
	ports, err := w.Redis()
	w.Must(err)
	for i, name := range w.Names(onebox.Replica) {
		if name == w.wrong {
			w.redis = redistest.Dial(w.t, ports[i])
		}
	}
}

// do repeats a command until it succeeds.
func (w *expiryWorld) do(line string) (reply string) {
	w.t.Helper()
	testenv.Succeeds(w.t, line[:min(len(line), 30)], func() error {
		if reply = w.redis.Do(line); reply[0] == '-' {
			return fmt.Errorf("%s", reply)
		}
		return nil
	})
	return reply
}

func (w *expiryWorld) shift(offset time.Duration) {
	w.t.Helper()
	w.ShiftClock(w.wrong, offset)
	w.AwaitClockOffset(w.wrong, offset, true)
}

// restartWith restarts the cluster, so that the server starts with a wrong clock and as a primary.
func (w *expiryWorld) restartWith(offset time.Duration) {
	w.t.Helper()
	w.PlanFailovers(w.Names(onebox.Replica)...)
	w.makePrimary(table, 0, w.Named(w.wrong))
	w.Must(w.Kill(soleMeta)) // otherwise a slow shutdown ends in a failover, which nothing undoes
	w.Must(w.Stop())
	w.ShiftClock(w.wrong, offset)
	w.Must(w.Cluster.Cluster.Start(append(w.Names(onebox.Meta), w.Names(onebox.Replica)...)...))
	w.Settle()
	testenv.Eventually(w.t, "the server is a primary", func() bool { return len(w.leads(w.wrong)) > 0 })
	w.dial()
	w.AwaitClockOffset(w.wrong, offset, true)
}

// reap waits until the reapers have deleted some streams that expire at once.
func (w *expiryWorld) reap() {
	w.t.Helper()
	for i := range 2 * expiryKeys {
		w.do(fmt.Sprintf("xadd doomed%d * f v", i))
		w.do(fmt.Sprintf("pexpire doomed%d 1", i))
	}
	ctx := testcluster.Context(w.t)
	records, err := w.client.OpenTable(ctx, table)
	w.Must(err)
	testenv.Succeeds(w.t, "the expired streams are deleted", func() error {
		scanner, err := records.GetOrderedScanner(ctx, &clientlib.ScannerOptions{})
		if err != nil {
			return err
		}
		defer scanner.Close()
		for r, err := range scanner.All(ctx) {
			if err != nil {
				return err
			}
			if strings.HasPrefix(string(r.HashKey), "doomed") {
				return fmt.Errorf("found a record of %q", r.HashKey)
			}
		}
		return nil
	})
}

// verify checks through the server with the wrong clock that all keys exist.
func (w *expiryWorld) verify(when string) {
	w.t.Helper()
	if got, want := w.do("exists "+strings.Join(w.keys, " ")), fmt.Sprintf(":%d\r\n", len(w.keys)); got != want {
		w.t.Fatalf("%s: %q of %d keys exist", when, got, len(w.keys))
	}
	seconds, err := strconv.ParseInt(strings.Split(w.do("time"), "\r\n")[2], 10, 64)
	if off := time.Since(time.Unix(seconds, 0)); err != nil || off.Abs() > time.Minute {
		w.t.Errorf("%s: TIME is off by %v, %v", when, off, err)
	}
}

// survive has the clock set a year ahead and an hour behind by step, and corrected.
func (w *expiryWorld) survive(step func(time.Duration)) {
	shell := w.Shell()
	step(365 * 24 * time.Hour)
	w.reap()
	shell.Succeeds(w.t, "pegasus-shell start_manual_compact --bottommost "+table)
	shell.AwaitSuccess(w.t, "pegasus-shell query_manual_compact "+table, "100")
	w.verify("a year ahead")

	step(-time.Hour)
	for i := range 2 * expiryKeys {
		w.keys = append(w.keys, "short"+strconv.Itoa(i))
		w.do(fmt.Sprintf("set short%d v ex 1800", i))
	}
	w.shift(0)
	w.verify("after the correction")
	if found := shell.Succeeds(w.t, "pegasus-shell check_replicas --wait "+table, "the replicas agree"); strings.Contains(found, "rebuilt") {
		w.t.Errorf("a replica has lost records:\n%s", found)
	}
}

func TestWrongClockOfAReplicaServerExpiresNothing(t *testing.T) {
	t.Parallel()
	w := openExpiry(t)
	w.survive(w.shift)
}

func TestWrongClockFromAReplicaServersStartExpiresNothing(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w := openExpiry(t)
	w.survive(w.restartWith)
}
