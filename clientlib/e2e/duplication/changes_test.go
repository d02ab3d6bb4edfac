package duplication

import (
	"context"
	"errors"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
)

// A feed's token is refused by any other table, even one that got the same name later, because the
// feed would skip changes there.
func TestChangesOfAnotherTable(t *testing.T) {
	t.Parallel()
	w := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 2, Replicas: 1}, {Name: "other", Partitions: 2, Replicas: 1}}})
	w.Env = append(w.Env, "DIR="+t.TempDir())
	w.Script(t, "a token", `
		cd $DIR
		for i in $(seq 20); do pegasus-shell -t temp set user$i name Ada; done
		pegasus-shell -t temp changes --token_file token --count 1 &
		while ! [ -e token ]; do sleep 0.1; done
		pegasus-shell -t temp set user1 name Grace
		wait $!
		for i in $(seq 5); do pegasus-shell -t other set user$i name Ada; done`)
	if out, err := w.Try(t, "cd $DIR; pegasus-shell -t other changes --token_file token --count 1"); err == nil || !strings.Contains(out, "another table") || !strings.Contains(out, "delete the file token") {
		t.Errorf("%v:\n%s", err, out)
	}
	if out, err := w.Try(t, "cd $DIR; echo rubbish > bad; pegasus-shell -t temp changes --token_file bad"); err == nil || !strings.Contains(out, "bad token") {
		t.Errorf("%v:\n%s", err, out)
	}
	if out := w.Script(t, "one record of a write in each run", `
		cd $DIR
		pegasus-shell -t temp multi_set user1 a first b second
		for run in 1 2; do pegasus-shell -t temp changes --token_file token --count 1; done`); strings.Count(out, "first") != 1 || strings.Count(out, "second") != 1 {
		t.Errorf("want each record once:\n%s", out)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
	defer cancel()
	table := fixture.OpenTemp(t, w, testcluster.Timeout)
	feed, err := table.Changes(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer feed.Close()
	w.Script(t, "replace it", "pegasus-shell drop temp --yes; pegasus-shell create temp -p 2 -r 1; for i in $(seq 20); do pegasus-shell -t temp set user$i name Ada; done")
	if c, err := feed.Next(ctx); !errors.Is(err, clientlib.ErrChangesLost) {
		t.Errorf("a feed of the old table: %+v, %v", c, err)
	}
	if again, err := table.Changes(ctx, nil); err != nil {
		t.Error("a feed of the new one:", err)
	} else {
		again.Close()
	}
}
