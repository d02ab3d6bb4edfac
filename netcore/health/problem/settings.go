package problem

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"pegasus/netcore/proto"
)

// maxNamed bounds the servers that are named for one value.
const maxNamed = 5

// Values maps each value of one setting to the servers that have it.
type Values map[string][]string

// Add records the value of a server.
func (v Values) Add(value, server string) { v[value] = append(v[value], server) }

// Problem returns a SettingsDiffer if there are several values. The rarest comes first, because it
// is usually the mistake, and a long detail is cut off.
func (v Values) Problem(key string) (p proto.Problem, differ bool) {
	if len(v) < 2 {
		return p, false
	}
	rarer := func(a, b string) int { return cmp.Or(cmp.Compare(len(v[a]), len(v[b])), cmp.Compare(a, b)) }
	var parts []string
	for _, value := range slices.SortedFunc(maps.Keys(v), rarer) {
		servers := slices.Sorted(slices.Values(v[value]))
		text := value + " on " + strings.Join(servers[:min(len(servers), maxNamed)], ", ")
		if len(servers) > maxNamed {
			text += fmt.Sprintf(" and %d more", len(servers)-maxNamed)
		}
		parts = append(parts, text)
	}
	return SettingsDiffer.New(key, strings.Join(parts, "; ")), true
}
