package shard

import (
	"fmt"
	"strings"
)

// Plain is a set of optimizations that a node disables. Each has a simple fallback. It is for
// tests, for measuring an optimization, and for ruling optimizations out as the cause of a fault.
type Plain uint16

// The optimizations that can be disabled.
const (
	PlainWait     Plain = 1 << iota // the loop waits in the event library
	PlainPolicy                     // loops run under the scheduling policy of every other thread
	PlainLog                        // the log does not pause between writes
	PlainHold                       // a mutation is proposed in the turn that began it
	PlainApply                      // committed mutations are applied at once, and answered after that
	PlainTicks                      // replicas with nothing under way are ticked like all others
	PlainTouch                      // memory is not prefetched
	PlainRows                       // records are read from the stores only
	PlainMemtable                   // stores have the memtable of their library
	PlainTimers                     // timers have the kernel's default slack

	PlainAll Plain = 1<<iota - 1
)

var plainNames = [...]string{"wait", "policy", "log", "hold", "apply", "ticks", "touch", "rows", "memtable", "timers"}

// ParsePlain parses the environment variable PEGASUS_PLAIN: empty, 1 for all optimizations, or a
// comma-separated list of names.
func ParsePlain(text string) (Plain, error) {
	switch text {
	case "", "0":
		return 0, nil
	case "1":
		return PlainAll, nil
	}
	var set Plain
words:
	for word := range strings.SplitSeq(text, ",") {
		for i, name := range plainNames {
			if strings.TrimSpace(word) == name {
				set |= 1 << i
				continue words
			}
		}
		return 0, fmt.Errorf("PEGASUS_PLAIN: there is no %q; it is 1 or some of %s", word, strings.Join(plainNames[:], ","))
	}
	return set, nil
}

// Has reports whether any optimization in q is disabled.
func (p Plain) Has(q Plain) bool { return p&q != 0 }

func (o *Options) plain() {
	o.NormalPolicy = o.NormalPolicy || o.Plain.Has(PlainPolicy)
	o.Store.LibraryMemtable = o.Store.LibraryMemtable || o.Plain.Has(PlainMemtable)
	if o.Plain.Has(PlainRows) {
		o.Rows = 0
	}
}
