package pubsub

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pegasus/engine/redis"
)

func TestMatchingBudget(t *testing.T) {
	for _, c := range []struct {
		name                     string
		pattern                  string
		patterns, events, length int
		over                     bool
	}{
		{"backtracking", "*" + strings.Repeat("a", 1000) + "%d", MaxPatterns, 2, 65_000, true},
		{"many events", "b%d", MaxPatterns, 1000, 10, true},
		{"beyond the free steps", "b%d", MaxPatterns, 20, 10, false},
		{"a prefix of long channels", "b%d", 1, 300, 65_000, false},
	} {
		var hub Hub
		costly, modest, stranger := &reader{table: "t"}, &reader{table: "t"}, &reader{table: "other"}
		for r, patterns := range map[*reader]int{costly: c.patterns, modest: 0, stranger: c.patterns} {
			s := &Subscriber{Client: r}
			hub.Subscribe(s, Pattern, "a*", r.table)
			for i := range patterns {
				hub.Subscribe(s, Pattern, fmt.Sprintf(c.pattern, i), r.table)
			}
		}
		event := redis.Event{Kind: redis.Published, Name: bytes.Repeat([]byte("a"), c.length)}
		hub.Handle(&Request{Table: "t", Events: slices.Repeat([]redis.Event{event}, c.events)})
		if costly.overBudget != c.over || (len(costly.got) == c.events) == c.over {
			t.Errorf("%s: over budget: %v, after %d of %d messages", c.name, costly.overBudget, len(costly.got), c.events)
		}
		if modest.overBudget || len(modest.got) != c.events {
			t.Errorf("%s: another subscriber got %d of %d messages", c.name, len(modest.got), c.events)
		}
		if stranger.overBudget || len(stranger.got) > 0 {
			t.Errorf("%s: a subscriber of another table was affected", c.name)
		}
	}
}
