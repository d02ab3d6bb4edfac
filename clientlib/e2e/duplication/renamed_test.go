package duplication

import (
	"maps"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/netcore/testenv"
)

// A duplication follows the remote table's name: the table that gets the name receives everything,
// and the table that had it receives nothing more.
func TestTableIsRenamedInTheOtherCluster(t *testing.T) {
	simulated.Run(t, testTableIsRenamedInTheOtherCluster)
}

func testTableIsRenamedInTheOtherCluster(t *testing.T) {
	here, there := pair(t, 1)
	a := startWriter(t, here, "a")
	a.write(t.Context(), 300)
	here.Script(t, "begin", "pegasus-shell add_dup temp there --wait")
	there.Script(t, "swap", "pegasus-shell rename temp former; pegasus-shell create temp -p 2 -r 1")
	same := func() bool { return maps.Equal(fixture.Contents(t, here, "temp"), fixture.Contents(t, there, "temp")) }
	testenv.Eventually(t, "the new table to have everything", same)
	former := fixture.Contents(t, there, "former")
	a.write(t.Context(), 300)
	testenv.Eventually(t, "what is written later, too", same)
	a.verify(t, fixture.Contents(t, there, "temp"))
	if !maps.Equal(former, fixture.Contents(t, there, "former")) {
		t.Error("the renamed table still gets writes")
	}
}
