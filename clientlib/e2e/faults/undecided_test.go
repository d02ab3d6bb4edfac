package faults

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// writeLast makes one acknowledged write, which no later log record marks as committed.
func (w *world) writeLast() {
	w.t.Helper()
	handle, err := w.client.OpenTable(testcluster.Context(w.t), table)
	w.Must(err)
	w.Must(handle.Set(testcluster.Context(w.t), []byte("last key"), nil, []byte("last value")))
}

// savedLast waits until a server has reported that write as undecided, and reads it as an operator would.
func (w *world) savedLast(name string) {
	w.t.Helper()
	node := w.Named(name)
	var dir string
	testenv.Succeeds(w.t, name+" reports undecided writes", func() error {
		health, err := admin.New(w.client).Health(testcluster.Context(w.t))
		if err != nil {
			return err
		}
		at := slices.IndexFunc(health.Problems, func(p proto.Problem) bool { return p.Name == "undecided_writes" && p.Server == node.Address })
		if at < 0 {
			return fmt.Errorf("the problems are %+v", health.Problems)
		}
		dir = health.Problems[at].Detail
		return nil
	})
	out, err := exec.Command(filepath.Join(onebox.Daemons(w.t), "pegasus-replica"), "mlog_dump", "--detailed", "--input="+dir, "--config="+node.Config()).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "last key") || !strings.Contains(string(out), "last value") {
		w.t.Errorf("mlog_dump of %s: %v\n%s", dir, err, out)
	}
	if dirs := w.quarantined(name); len(dirs) > 0 {
		w.t.Errorf("%v is quarantined for one undecided write", dirs)
	}
}

func TestLastWriteIsSavedBeforeLearning(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w, intact := resumeAlone(t, (*world).writeLast)
	w.Must(w.Start(intact...))
	w.Settle()
	w.fill("b") // replaces the decree of the lost write
	for _, name := range intact {
		w.savedLast(name)
	}
}

func TestLastWriteIsSavedBeforeDiscard(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w, intact := replaceIntact(t, (*world).writeLast)
	w.savedLast(intact)
}
