package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
)

// testdata/bulkload has what Apache Pegasus answered during bulk loads of the tree of package
// bulkloadtest. The replay speaks RDSN, as the C++ shell does.

// loadLine is a line of a recording. Of its kinds, "query" is an answer about the status that
// differed from the one before, and "note" says what was done to the files.
type loadLine struct {
	Kind    string `json:"k"`
	RPC     string
	Request struct {
		Table    string `json:"app_name"`
		Cluster  string `json:"cluster_name"`
		Provider string `json:"file_provider_type"`
		Root     string `json:"remote_root_path"`
		Behind   bool   `json:"ingest_behind"`
		Type     proto.BulkLoadControlType
	}
	Answer map[string]any
	Text   string
}

func loadLines(t *testing.T, name string) (lines []loadLine) {
	f, err := os.Open("testdata/bulkload/" + name + ".jsonl")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	d := json.NewDecoder(f)
	for d.UseNumber(); ; {
		var l loadLine
		if err := d.Decode(&l); errors.Is(err, io.EOF) {
			return lines
		} else if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, l)
	}
}

// phaseOf summarizes the overall state of the load in a reply.
func phaseOf(a map[string]any) string {
	return fmt.Sprintf("status %v, loading %v, %v", a["app_status"], a["is_bulk_loading"], a["err"])
}

// traitsOf lists a reply's properties, ignoring server addresses and download progress.
func traitsOf(a map[string]any) (traits []string) {
	statuses := a["partitions_status"].([]any)
	traits = append(traits, fmt.Sprintf("%s with fields %v, %d partitions and %v replicas",
		phaseOf(a), slices.Sorted(maps.Keys(a)), len(statuses), a["max_replica_count"]))
	for _, field := range []string{"bulk_load_states", "hp_bulk_load_states"} {
		// The Apache tools index these lists without checking their length.
		partitions, _ := a[field].([]any)
		traits = append(traits, fmt.Sprintf("%d %s", len(partitions), field))
		for i, members := range partitions {
			traits = append(traits, fmt.Sprintf("table at %v, partition at %v", a["app_status"], statuses[i]))
			if a["is_bulk_loading"] == false { // the tools count them to detect the end of the cleanup
				traits = append(traits, fmt.Sprintf("%s with %d members", phaseOf(a), len(members.(map[string]any))))
			}
			for _, m := range members.(map[string]any) {
				state := maps.Clone(m.(map[string]any))
				if p, set := state["download_progress"]; set {
					state["download_progress"] = p == json.Number("100")
				}
				if _, set := state["download_status"]; set { // it may report an error first (M35)
					state["download_status"] = "set"
				}
				traits = append(traits, fmt.Sprintf("partition at %v, member %v", statuses[i], state))
			}
		}
	}
	return traits
}

// loadReplay plays a recording to a cluster.
type loadReplay struct {
	*loadCluster
	recorded map[string]bool // the traits of all recordings
}

func (r *loadReplay) play(lines []loadLine) {
	var since []map[string]any // answers about the status since the last command
	loaded := false
	for _, l := range lines {
		switch l.Kind { // not "client": here none is ever refused (M4)
		case "query":
			since = append(since, l.Answer)
		case "verify":
			loaded = true
		case "note":
			r.follow(since)
			r.prepare(l.Text)
			since = nil
		case "command":
			r.follow(since)
			r.command(&l)
			since = nil
		}
	}
	r.follow(since)
	if loaded {
		r.hasRecords(r.table, nil)
	} else if r.table != "bl_ctl" { // its last load is canceled while it writes
		r.hasNoRecords()
	}
}

// command sends a request. A load here passes in moments the states that took Apache Pegasus many
// seconds, so it is held wherever the recording has further requests.
func (r *loadReplay) command(l *loadLine) {
	q := &l.Request
	var request any
	switch l.RPC {
	case proto.CodeCMStartBulkLoad.String():
		request = &proto.StartBulkLoadRequest{AppName: q.Table, ClusterName: q.Cluster, FileProviderType: q.Provider, RemoteRootPath: q.Root, IngestBehind: q.Behind}
		r.hold("replica3")
	case proto.CodeCMControlBulkLoad.String():
		request = &proto.ControlBulkLoadRequest{AppName: q.Table, Type: q.Type}
		if q.Type == proto.BulkLoadControlRestart {
			r.hold("replica3")
		}
	case proto.CodeCMClearBulkLoad.String():
		request = &proto.ClearBulkLoadStateRequest{AppName: q.Table}
	default:
		request = &proto.QueryBulkLoadRequest{AppName: q.Table}
	}
	got := r.ask(l.RPC, request)
	if !reflect.DeepEqual(withoutReason(got, l.Answer), l.Answer) {
		r.t.Fatalf("%s %+v:\ngot  %v\nwant %v", l.RPC, request, got, l.Answer)
	}
	if r.status(r.table)["is_bulk_loading"] == false {
		r.hold("")
	}
}

// withoutReason truncates a hint to the recorded one (M34, M35).
func withoutReason(got, want map[string]any) map[string]any {
	hint, _ := got["hint_msg"].(string)
	if w, ok := want["hint_msg"].(string); ok && got["err"] != "ERR_OK" && strings.HasPrefix(hint, w+": ") {
		got["hint_msg"] = w
	}
	return got
}

// follow polls the status until it matches the last recorded one. Earlier states may be too short
// to observe (M35), but must keep their order.
func (r *loadReplay) follow(recorded []map[string]any) {
	if len(recorded) == 0 {
		return
	}
	last, sound := recorded[len(recorded)-1], time.Now()
	ingesting := last["app_status"] == numbered(proto.BulkLoadIngesting)
	if ingesting {
		r.holdWrites()
	}
	for deadline := sound.Add(testcluster.Timeout); ; time.Sleep(loadLook) {
		asked := time.Now()
		got := r.status(r.table)
		at := slices.IndexFunc(recorded, func(a map[string]any) bool { return phaseOf(a) == phaseOf(got) })
		if at < 0 || asked.After(deadline) {
			r.t.Fatalf("on the way from %s to %s: %v", phaseOf(recorded[0]), phaseOf(last), got)
		}
		recorded = recorded[at:]
		for _, trait := range traitsOf(got) {
			if !r.recorded[trait] {
				r.t.Fatalf("never recorded: %s\n%v", trait, got)
			}
		}
		empty := func(members any) bool { return len(members.(map[string]any)) == 0 }
		if got["is_bulk_loading"] == true && slices.ContainsFunc(got["bulk_load_states"].([]any), empty) {
			r.t.Fatalf("admin-cli crashes on a partition without members: %v", got)
		}
		if want := recorded[0]; withoutReason(got, want)["hint_msg"] != want["hint_msg"] || got["app_name"] != want["app_name"] {
			r.t.Fatalf("got  %v\nwant %v", got, want)
		}
		if got["app_status"] != numbered(proto.BulkLoadFailed) {
			sound = asked
		}
		if phaseOf(got) != phaseOf(last) {
			if !ingesting {
				r.hold("")
			}
			continue
		}
		if got["err"] == "ERR_OK" {
			return
		}
		// The function test of Apache Pegasus asks every 5 s, and must see BLS_FAILED with ERR_OK.
		if shown := time.Since(sound); shown <= 5*time.Second {
			r.t.Errorf("the failure was shown for %v at most", shown)
		}
		return
	}
}

func numbered(s proto.BulkLoadStatus) json.Number { return json.Number(fmt.Sprint(int(s))) }

// TestBulkLoadRecordings replays all of them: a load that succeeds, one that is paused and
// canceled, every refusal, and loads that fail.
func TestBulkLoadRecordings(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("starts clusters")
	}
	traits := map[string]bool{}
	var parts [][]loadLine
	for _, name := range []string{"ok", "control", "bad"} {
		parts = append(parts, nil)
		for _, l := range loadLines(t, name) {
			// A failed load keeps a cluster busy for seconds, so each one has its own.
			if l.Kind == "note" && strings.HasPrefix(l.Text, "partition ") && !strings.Contains(l.Text, "damaged") {
				parts = append(parts, nil)
			}
			parts[len(parts)-1] = append(parts[len(parts)-1], l)
			if l.Kind == "query" {
				for _, trait := range traitsOf(l.Answer) {
					traits[trait] = true
				}
			}
		}
	}
	for _, lines := range parts {
		table := lines[slices.IndexFunc(lines, func(l loadLine) bool { return l.Kind == "query" })].Answer["app_name"].(string)
		t.Run(table, func(t *testing.T) {
			t.Parallel()
			r := loadReplay{newLoadCluster(t, table), traits}
			r.play(lines)
			if table == "bl_ok" {
				r.functionTest()
			}
		})
	}
}

// functionTest covers what Apache Pegasus's function test needs beyond the recordings: eight
// partitions with identical files, loaded with ingest_behind.
func (c *loadCluster) functionTest() {
	ctx, table := c.t.Context(), c.open(behindTable)
	c.sameFilesEverywhere(table)
	start := &proto.StartBulkLoadRequest{AppName: behindTable, ClusterName: "onebox", FileProviderType: "local_service", RemoteRootPath: "/pegasus-bulkloader", IngestBehind: true}
	for _, env := range []struct{ value, want string }{{"false", "ERR_INCONSISTENT_STATE"}, {"true", "ERR_OK"}} {
		c.setEnv(behindTable, "rocksdb.allow_ingest_behind", env.value)
		c.Must(table.Set(ctx, []byte("pre0"), []byte("s"), []byte("before")))
		if got := c.ask(proto.CodeCMStartBulkLoad.String(), start); got["err"] != env.want {
			c.t.Fatalf("with the env %s: %v", env.value, got)
		}
	}
	ended := c.await(behindTable, func(a map[string]any) bool { return a["is_bulk_loading"] == false })
	if got, want := phaseOf(ended), "status 4, loading false, ERR_OK"; got != want {
		c.t.Fatalf("%s, want %s", got, want)
	}
	changed := map[string]string{"pre0/s": "before"}
	c.hasRecords(behindTable, changed)
	c.Must(table.Set(ctx, []byte("pre0"), []byte("s"), []byte("later")))
	c.Must(table.Del(ctx, []byte("pre1"), []byte("s")))
	changed["pre0/s"], changed["pre1/s"] = "later", deleted
	c.hasRecords(behindTable, changed)
}
