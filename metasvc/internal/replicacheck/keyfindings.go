package replicacheck

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"pegasus/netcore/proto"
)

// nameShown is the number of bytes after which the findings of a job cut a key's name.
const nameShown = 100

// String names the key in the shell's notation, with its table and problem.
func (k MalformedKey) String() string { return k.describe(len(k.Name)) }

func (k MalformedKey) describe(limit int) string {
	name := `"` + proto.ReadableText([]byte(k.Name[:min(len(k.Name), limit)])) + `"`
	if len(k.Name) > limit {
		name += "..."
	}
	problem := k.Problem
	if k.Refusal != "" {
		problem += "; not repaired: " + k.Refusal
	}
	return fmt.Sprintf("%s in %s (%s)", name, k.Table, proto.Printable(problem))
}

// keyList counts keys and describes the first ones.
type keyList struct {
	count int64
	first []string
}

func (l *keyList) add(k MalformedKey) {
	l.count++
	if len(l.first) < keysShown {
		l.first = append(l.first, k.describe(nameShown))
	}
}

func (l *keyList) describe(label string) string {
	text := fmt.Sprintf("%d %s: %s", l.count, label, strings.Join(l.first, ", "))
	if more := l.count - int64(len(l.first)); more > 0 {
		text += fmt.Sprintf(", and %d more in the log of the meta leader", more)
	}
	return text
}

// Summary describes the findings. failed is set if a malformed key remains.
func (j *KeyJob) Summary() (text string, failed bool) {
	var examined int64
	var remaining keyList
	for _, id := range slices.Sorted(maps.Keys(j.tables)) {
		t := j.tables[id]
		examined += t.examined
		remaining.count += t.remaining.count
		remaining.first = append(remaining.first, t.remaining.first...)
		remaining.first = remaining.first[:min(len(remaining.first), keysShown)]
	}
	parts := []string{fmt.Sprintf("keys checked: %d", examined)}
	if j.repaired.count > 0 {
		parts = append(parts, j.repaired.describe("repaired"))
	}
	if remaining.count > 0 {
		parts = append(parts, remaining.describe("malformed"))
	} else {
		parts = append(parts, "all are well formed")
	}
	return strings.Join(parts, "; "), remaining.count > 0
}
