package keymoves

import (
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"pegasus/netcore/testenv"
)

// largeKeys are a string and a hash field of one size, and a list of that size from one command.
type largeKeys struct{ value string }

const largeListElement = 1 << 10

func (k largeKeys) write(t *testing.T, tb *table) {
	push := cmd("RPUSH", "list")
	for at := 0; at+largeListElement < len(k.value)-len(k.value)/64; at += largeListElement {
		push = append(push, k.value[at:at+largeListElement])
	}
	tb.store(t, []command{cmd("DEL", "string"), cmd("SET", "string", k.value)})
	tb.store(t, []command{cmd("DEL", "hash"), cmd("HSET", "hash", "f", k.value)})
	tb.store(t, []command{cmd("DEL", "list"), push})
	tb.store(t, []command{cmd("DEL", "length"), cmd("SET", "length", len(push)-2)})
}

func (k largeKeys) verify(t *testing.T, tb *table) {
	t.Helper()
	for _, read := range []command{cmd("GET", "string"), cmd("HGET", "hash", "f")} {
		if got := tb.do(read); string(got.Text) != k.value {
			t.Fatalf("%v: %d bytes, %.100q", read, len(got.Text), got.Text)
		}
	}
	list := tb.do(cmd("LRANGE", "list", 0, -1))
	if want := tb.do(cmd("GET", "length")).Int(); want == 0 || int64(len(list.Items)) != want {
		t.Fatalf("the list has %d of %d elements: %.100q", len(list.Items), want, list.Text)
	}
	for i, item := range list.Items {
		if string(item.Text) != k.value[i*largeListElement:][:largeListElement] {
			t.Fatalf("element %d of the list differs", i)
		}
	}
}

// The writes are larger than an ordinary log record. `make faults` uses the largest size.
func TestLargeWritesStayWhole(t *testing.T) {
	t.Parallel()
	value := make([]byte, 17<<20)
	if os.Getenv("PEGASUS_FAULTS_SECONDS") != "" {
		value = make([]byte, 64<<20)
	}
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it never fails
	keys := largeKeys{string(value)}
	near, _ := startSite(t, "near")
	far, farCluster := startSite(t, "far")
	near.shell.Succeeds(t, "pegasus-shell add_cluster far 2 --own_id 1 "+farCluster.Metas()[0])

	t.Run("duplication", func(t *testing.T) {
		from := near.create(t, "single")
		from.run(t, "add_dup TABLE far --wait")
		to := far.open(t, from.name, from.layout)
		keys.write(t, from)
		testenv.Eventually(t, "the last write in the other cluster", func() bool { return to.do(cmd("EXISTS", "length")).Int() == 1 })
		keys.verify(t, to)
	})
	t.Run("log_archive", func(t *testing.T) {
		from, name := near.create(t, "single"), newTableName()
		from.run(t, "set_app_envs backup.archive local")
		from.run(t, "backup --table TABLE --provider local --wait")
		keys.write(t, from)
		// The restore is refused until the archive has reached that time.
		near.shell.AwaitSuccess(t, "pegasus-shell restore -a "+from.name+" --wait -n "+name+" --time "+time.Now().UTC().Format(time.RFC3339Nano))
		keys.verify(t, near.open(t, name, from.layout))
	})
	source := near.create(t, "single")
	keys.write(t, source)
	t.Run("rdb_file", func(t *testing.T) {
		to := near.create(t, "slots")
		throughRDBFile(&world{T: t}, source, to)
		keys.verify(t, near.open(t, to.name, to.layout))
	})
	t.Run("export", func(t *testing.T) {
		to, file := near.create(t, "none"), t.TempDir()+"/keys.jsonl"
		source.run(t, "export "+file)
		to.run(t, "import "+file)
		keys.verify(t, to)
	})
	t.Run("repartitioning", func(t *testing.T) {
		for _, line := range []string{"set_layout TABLE none --yes", "split TABLE --wait --yes", "merge TABLE --yes"} {
			source.run(t, line)
			keys.verify(t, source)
		}
	})
}
