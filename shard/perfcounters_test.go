package shard

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/testenv"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest/fixture"
)

type perfAnswer struct {
	Result    string
	Timestamp int64
	Counters  []struct {
		Name, Type string
		Value      *float64
	}
}

// TestPerfCounters reads what admin-cli and the C++ shell of Apache Pegasus 2.4 read, as they ask
// for it.
func TestPerfCounters(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	c.Table(3, 4, nil)
	cl := c.Dial()
	ask := func(cmd string, args ...string) map[string]float64 {
		t.Helper()
		var a perfAnswer
		text := fixture.Remote(t, c.Opts.Listen, cmd, args...)
		if err := json.Unmarshal([]byte(text), &a); err != nil || a.Result != "OK" || time.Since(time.Unix(a.Timestamp, 0)) > time.Minute {
			t.Fatalf("%s %q: %v, %.200s", cmd, args, err, text)
		}
		values := map[string]float64{}
		for _, p := range a.Counters {
			if p.Value == nil || p.Type == "" {
				t.Errorf("%s has no value or type", p.Name)
				continue
			}
			values[p.Name] = *p.Value
		}
		return values
	}
	puts := uint64(0)
	testenv.Succeeds(t, "a period with all 50 puts", func() error {
		for i := range 50 { // more than partitions
			cl.Put(3, 4, fmt.Sprint(i), "", strings.Repeat("v", 100))
		}
		puts += 50
		c.endPeriodAfter(puts)
		sum := 0.0
		for name, v := range ask("perf-counters-by-prefix", "replica*app.pegasus*put_qps") {
			if !strings.HasPrefix(name, "replica*app.pegasus*put_qps@3.") {
				t.Fatalf("%s was not asked for", name)
			}
			sum += v
		}
		if sum != 5 { // a period has 10 s
			return fmt.Errorf("%v puts per second", sum)
		}
		return nil
	})
	for cmd, arg := range map[string]string{
		"perf-counters-by-substr":  "disk.storage.sst(MB)",
		"perf-counters-by-postfix": "*put_bytes@3.1",
		"perf-counters":            ".*recent.write.cu@3\\.[0-3]",
		"perf-counters-by-prefix":  "replica*app.pegasus*disk.storage.sst(MB)@3.2",
	} {
		if got, want := len(ask(cmd, arg)), map[bool]int{true: 1, false: 4}[strings.ContainsAny(arg[len(arg)-1:], "12")]; got != want {
			t.Errorf("%s %s: %d counters, want %d", cmd, arg, got, want)
		}
	}
	all := ask("perf-counters-by-substr", "replica")
	for _, name := range []string{
		"replica*eon.replica_stub*disk.capacity.total(MB)", "replica*eon.replica_stub*disk.available.total(MB)",
		"replica*eon.replica_stub*disk.available.total.ratio", "replica*server*memused.res(MB)",
	} {
		if all[name] <= 0 {
			t.Errorf("%s is %v", name, all[name])
		}
	}
	if none := ask("perf-counters-by-substr", "no such counter"); len(none) != 0 {
		t.Errorf("%v", none)
	}
	if text := fixture.Remote(t, c.Opts.Listen, "perf-counters", "[a"); !strings.Contains(text, `"result":"ERROR: invalid filter`) {
		t.Errorf("an expression that is none: %s", text)
	}
}

// TestKeepFlags: tools of Apache Pegasus make a server give back the space of replicas that were
// set aside.
func TestKeepFlags(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, func(o *Options) { o.KeepErrors, o.KeepGarbage = 48*time.Hour, 0 })
	page := func(path string) string {
		t.Helper()
		resp, err := http.Get("http://" + c.Opts.Listen + path)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(body))
	}
	const flag = "gc_disk_%s_replica_interval_seconds"
	for kind, value := range map[string]string{"error": "172800", "garbage": "18446744073709551615", "migration_origin": "172800"} {
		name := fmt.Sprintf(flag, kind)
		want := fmt.Sprintf(`{"name":"%s","section":"replication","type":"FV_UINT64","value":"%s","tags":"flag_tag::FT_MUTABLE"}`, name, value)
		if got := page("/config?name=" + name); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if got := page("/updateConfig?" + name + "=soon"); !strings.Contains(got, "want a number of seconds") {
			t.Errorf("%s takes soon: %s", name, got)
		}
	}
	old := fmt.Sprint(time.Now().Add(-time.Minute).UnixMicro())
	aside := map[string]string{}
	for kind, suffix := range map[string]string{"error": ".err", "garbage": ".gar", "migration_origin": ".disk.migrate.ori"} {
		aside[kind] = filepath.Join(c.Dir, datadir.ReplicasDir, "9.1.pegasus."+old+suffix)
		if err := os.MkdirAll(aside[kind], 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(aside[kind], "retained_since"), []byte(old+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for kind, path := range aside {
		if _, err := os.Stat(path); err != nil {
			t.Fatalf("%s: removed too soon: %v", kind, err)
		}
		if got := page("/updateConfig?" + fmt.Sprintf(flag, kind) + "=10"); got != `{"update_status":"ERR_OK"}` {
			t.Fatal(got)
		}
		testenv.Eventually(t, kind+" is removed", func() bool { _, err := os.Stat(path); return os.IsNotExist(err) })
	}
}
