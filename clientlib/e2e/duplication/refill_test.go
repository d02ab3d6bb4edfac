package duplication

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// A cluster that has lost a table gets it back from another one: also the records that it wrote
// itself, and without a command when the table there is a new one.
func TestTableComesBack(t *testing.T) { simulated.Run(t, testTableComesBack) }

func testTableComesBack(t *testing.T) {
	here, there := pair(t, 1)
	there.Script(t, "create", "pegasus-shell create lost -p 2 -r 1")
	setKeys(t, there, "lost", "old")
	there.Script(t, "duplicate", "pegasus-shell add_dup lost here --wait")
	setKeys(t, there, "lost", "new") // these come with the log
	there.Script(t, "delete", "pegasus-shell -t lost del old1 s")
	want := fixture.Contents(t, there, "lost")
	fixture.AwaitEqual(t, "the other cluster to have it", func() (a, b map[string]string) {
		return want, fixture.Contents(t, here, "lost")
	})

	there.Script(t, "lose it", "pegasus-shell drop lost --yes")
	here.Script(t, "bring it back", "pegasus-shell add_dup lost there --wait")
	if got := fixture.Contents(t, there, "lost"); len(got) != 19 || !maps.Equal(want, got) {
		t.Errorf("%d records are back of %d", len(got), len(want))
	}

	// A new table of the same name gets everything, too, without being asked for.
	there.Script(t, "lose it again", "pegasus-shell drop lost --yes; pegasus-shell create lost -p 4 -r 1; pegasus-shell -t lost set own s v")
	want["own/s"] = "v"
	fixture.AwaitEqual(t, "everything to be back", func() (a, b map[string]string) {
		return want, fixture.Contents(t, there, "lost")
	})
	testenv.Eventually(t, "the trouble to be over", func() bool {
		return !strings.Contains(here.Script(t, "query", "pegasus-shell query_dup lost -d"), "another table")
	})
}

// The log retains undelivered writes while it has room. After that the remote cluster gets a full
// copy, deletions included, and operators are warned; a change feed ends with an error.
func TestAwayForLongerThanTheLog(t *testing.T) {
	t.Parallel()
	here, there := pair(t, 1)
	node, err := here.Cluster.Node("replica1")
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(node.Config())
	if err != nil {
		t.Fatal(err)
	}
	for key, value := range map[string]string{"segment_size": "12MiB", "max_total_size": "48MiB", "max_pending": "2MiB"} {
		text = regexp.MustCompile(`(?m)^`+key+` = .*$`).ReplaceAll(text, []byte(key+` = "`+value+`"`))
	}
	if err := errors.Join(os.WriteFile(node.Config(), text, 0o600), here.Cluster.Restart("replica1")); err != nil {
		t.Fatal(err)
	}
	here.Script(t, "begin", `
		pegasus-shell -t temp set deleted s v
		pegasus-shell add_cluster there 2 `+there.Cluster.Metas()[0]+` --rate 8
		pegasus-shell add_dup temp there --wait`)
	table := fixture.OpenTemp(t, here, testcluster.Timeout)
	feed, err := table.Changes(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	token := feed.Token()
	feed.Close()
	if err := there.Cluster.Kill("replica1"); err != nil {
		t.Fatal(err)
	}
	if err := table.Del(t.Context(), []byte("deleted"), []byte("s")); err != nil {
		t.Fatal(err)
	}
	value, random := make([]byte, 500<<10), rand.NewChaCha8([32]byte{})
	for i := range 200 { // twice what the log has room for
		_, _ = random.Read(value) // never fails
		testenv.Eventually(t, "the log to have room", func() bool {
			return table.Set(t.Context(), fmt.Append(nil, "k", i%60), []byte("s"), value) == nil
		})
	}
	if err := there.Cluster.Start("replica1"); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "operators to be told", func() bool {
		log, err := os.ReadFile(node.Log())
		return err == nil && bytes.Contains(log, []byte("the log no longer has the next writes"))
	})
	fixture.AwaitEqual(t, "both clusters to have the same", func() (a, b map[string]string) {
		return fixture.Contents(t, here, "temp"), fixture.Contents(t, there, "temp")
	})

	if feed, err = table.Changes(t.Context(), token); err != nil {
		t.Fatal(err)
	}
	defer feed.Close()
	for err == nil {
		_, err = feed.Next(t.Context())
	}
	if !errors.Is(err, clientlib.ErrChangesLost) {
		t.Errorf("the feed ends with %v", err)
	}
}
