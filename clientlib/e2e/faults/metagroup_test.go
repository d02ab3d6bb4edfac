package faults

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// groupCommand has the leading meta carry out a command about its group and demands that it did.
func (w *world) groupCommand(args ...string) {
	w.t.Helper()
	w.Must(testenv.Poll(testcluster.Timeout, func() error {
		text, err := w.admin().Command(testcluster.Context(w.t), w.metaLeader().Address, args[0], args[1:]...)
		if err != nil {
			return err
		}
		var said struct{ Error string }
		if err := json.Unmarshal([]byte(text), &said); err != nil || said.Error != "ok" {
			return fmt.Errorf("%s: %s", strings.Join(args, " "), text)
		}
		return nil
	}))
}

// replaceMeta puts a server without a memory in the place of a dead one, as an operator does whose machine is lost.
func (w *world) replaceMeta(name string) {
	w.t.Helper()
	n := w.Named(name)
	w.groupCommand("meta.remove", n.Address)
	w.Must(w.WipeData(name))
	text, err := os.ReadFile(n.Config())
	w.Must(err)
	joining := strings.Replace(string(text), "[node]\n", "[node]\njoin = \"yes\"\n", 1)
	raft := regexp.MustCompile(`address = "` + regexp.QuoteMeta(n.Address) + `"\nraft = "([^"]+)"`).FindStringSubmatch(joining)
	if raft == nil || joining == string(text) {
		w.t.Fatalf("cannot make it join:\n%s", text)
	}
	w.Must(os.WriteFile(n.Config(), []byte(joining), 0o644))
	w.Must(w.Start(name))
	w.groupCommand("meta.add", n.Address, raft[1])
}

// TestMetasReplaced loses every meta with its disk, one after the other, and puts a new one in its place. In the end nobody is left of
// the first group, and nothing is forgotten. No operation on data fails.
func TestMetasReplaced(t *testing.T) {
	long(t)
	testcluster.ShortLeases(t)
	w, l := begin(t, onebox.Options{})
	over := w.unharmed(l)
	for i, name := range w.Names(onebox.Meta) {
		w.Must(w.Kill(name))
		w.replaceMeta(name)
		// What was made before has to be known by those who were not there yet.
		made := fmt.Sprint("made", i)
		_, err := w.client.CreateTable(testcluster.Context(t), clientlib.TableSpec{Name: made, Partitions: 2, Replicas: replicas, IfMissing: true})
		w.Must(err)
		w.Must(w.client.WaitHealthy(testcluster.Context(t), made, replicas))
		w.Must(l.progress(everything()...))
	}
	// The new ones are a group: it stands the loss of its leader.
	leader := w.metaLeader()
	w.Must(w.Kill(leader.Name))
	tables, err := w.client.ListTables(testcluster.Context(t), proto.AppAvailable)
	w.Must(err)
	found := map[string]bool{}
	for _, info := range tables {
		found[info.AppName] = true
	}
	for _, name := range []string{table, "made0", "made1", "made2"} {
		if !found[name] {
			t.Errorf("table %s is forgotten", name)
		}
	}
	over()
	w.Must(w.Start(leader.Name))
	w.settled(l)
}
