package driver

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/consensus"
)

// records reads "decree@ballot ...".
func records(t *testing.T, text string) (list []consensus.Mutation) {
	for word := range strings.FieldsSeq(text) {
		var m consensus.Mutation
		if _, err := fmt.Sscanf(word, "%d@%d", &m.Decree, &m.Ballot); err != nil {
			t.Fatal(err)
		}
		list = append(list, m)
	}
	return list
}

func TestJoin(t *testing.T) {
	for _, c := range []struct{ name, kept, log, want string }{
		{"forgotten", "1@1 2@1", "", "1@1 2@1"},
		{"not forgotten yet", "1@1 2@1", "1@1 2@1", "1@1 2@1"},
		{"given back in part", "1@1 2@1 3@2", "1@1", "1@1 2@1 3@2"},
		{"the front was given up", "1@1 2@1", "2@1", "1@1 2@1"},
		{"a failed write has added", "1@1", "1@1 2@2", "1@1 2@2"},
		{"a failed write has replaced", "1@1 2@1 3@1", "1@1 2@2", "1@1 2@2"},
		{"a hole", "1@1", "3@1", "decree 2 is neither"},
		{"of another replica", "1@3", "2@2", "decree 2 has ballot 2 after 3"},
	} {
		tail, _, err := Join(0, records(t, c.kept), records(t, c.log))
		var got []string
		for _, m := range tail {
			got = append(got, fmt.Sprintf("%d@%d", m.Decree, m.Ballot))
		}
		if err == nil && strings.Join(got, " ") != c.want || err != nil && !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%s: %v, %v; want %s", c.name, got, err, c.want)
		}
	}
}
