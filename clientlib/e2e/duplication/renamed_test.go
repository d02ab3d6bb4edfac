package main

import (
	"maps"
	"testing"

	"pegasus/netcore/testenv"
)

// A duplication follows the remote table's name: the table that gets the name receives everything,
// and the table that had it receives nothing more.
func TestTableIsRenamedInTheOtherCluster(t *testing.T) {
	t.Parallel()
	here, there := pair(t, 1)
	a := startWriter(t, here, "a")
	a.write(t.Context(), 300)
	here.script(t, "begin", "pegasus-shell add_dup temp there --wait")
	there.script(t, "swap", "pegasus-shell rename temp former; pegasus-shell create temp -p 2 -r 1")
	same := func() bool { return maps.Equal(contents(t, here, "temp"), contents(t, there, "temp")) }
	testenv.Eventually(t, "the new table to have everything", same)
	former := contents(t, there, "former")
	a.write(t.Context(), 300)
	testenv.Eventually(t, "what is written later, too", same)
	a.verify(t, contents(t, there, "temp"))
	if !maps.Equal(former, contents(t, there, "former")) {
		t.Error("the renamed table still gets writes")
	}
}
