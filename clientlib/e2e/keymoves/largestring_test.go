package keymoves

import (
	"strings"
	"testing"
)

// Without a layout a string is an ordinary record, but APPEND can grow it beyond one native write.
func TestCopyOfStringLargerThanOneWrite(t *testing.T) {
	t.Parallel()
	s, _ := startSite(t, "near")
	s.shell.Succeeds(t, "pegasus-shell create whole -r 1 -p 2 -e redis.chunk_above=8388608")
	from, to, native := s.open(t, "whole", "none"), s.create(t, "none"), s.create(t, "none")
	half := strings.Repeat("x", 550_000)
	from.store(t, []command{cmd("DEL", "k"), cmd("APPEND", "k", half), cmd("APPEND", "k", half)})
	to.store(t, []command{cmd("DEL", "k"), cmd("HSET", "k", "f", "v")})
	from.run(t, "copy_data -a "+to.name)
	if got := render(to.do(cmd("GET", "k"))); got != half+half {
		t.Errorf("the copy has %d bytes: %.40q", len(got), got)
	}

	native.run(t, "set k s v")
	s.shell.Fails(t, "pegasus-shell -t "+from.name+" copy_data -a "+native.name, "limits.max_write")
	native.run(t, "get k s", `"v"`)

	chunked := s.create(t, "none")
	chunked.store(t, []command{cmd("DEL", "k"), cmd("APPEND", "k", half), cmd("APPEND", "k", half)})
	chunked.run(t, "copy_data -a "+native.name)
	native.run(t, "get k s", `"v"`)
	if got := render(native.do(cmd("GET", "k"))); got != half+half {
		t.Errorf("the copy beside a native record has %d bytes: %.40q", len(got), got)
	}
}
