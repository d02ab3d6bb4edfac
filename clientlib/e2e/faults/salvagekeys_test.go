package faults

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/engine/rocks/rockstest"
)

func TestSkippingUnreadableRecordsKeepsTheTypesOfKeys(t *testing.T) {
	t.Parallel()
	const sets = 100
	members := func(set int) int { return 20 + set*7%19 } // so that blocks end within sets
	o := &operator{t: t}
	o.start(onebox.Options{Replicas: 1, Redis: true})
	ports, err := o.Redis()
	o.Must(err)
	port := fixture.DialRedis(t, ports[0])
	port.Must("SELECT", table)
	for i := range sets {
		words := []any{"SADD", fmt.Sprintf("s%02d", i)}
		for m := range members(i) {
			words = append(words, fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, i, m))))
		}
		port.Must(words...)
	}
	file, size := rockstest.LargestFile(t, o.store(o.compact()[0]))
	for i := range int64(6) { // a single block may happen to end with a set
		rockstest.Flip(t, file, size*(3+i)/16)
	}
	o.runs("create salvaged -p 1 -r 1")
	out := o.shell.Fails(t, o.command("-t %s copy_data -a salvaged --skip_unreadable", table), "its head may be unreadable")
	port.Must("SELECT", "salvaged")
	whole := 0
	for i := range sets {
		name := fmt.Sprintf("s%02d", i)
		switch size := port.Must("SCARD", name); {
		case size == fmt.Sprintf(":%d\r\n", members(i)):
			whole++
		case size != ":0\r\n" && !strings.Contains(out, fmt.Sprintf("incomplete: key %q", name)):
			t.Errorf("%s has lost members without a notice:\n%s", name, out)
		case port.Must("TYPE", name) == "+hash\r\n":
			t.Errorf("%s has become a hash", name)
		}
	}
	if whole < sets/2 {
		t.Errorf("only %d sets are whole:\n%s", whole, out)
	}
}
