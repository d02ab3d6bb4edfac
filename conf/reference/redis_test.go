package reference

import (
	"slices"
	"strings"
	"testing"

	"pegasus/engine/redis"
	"pegasus/shard/redisserver"
)

func TestRedisCommands(t *testing.T) {
	groups := []string{
		"strings", "keys", "hashes", "sets", "sorted sets", "lists", "streams", "hyperloglog", "places", "scripting", "pub/sub",
		"transactions", "connection", "server", "cluster",
	}
	names := map[string][]string{}
	var s, notes, refused Section
	refused.Table("refused in a transaction", "reason")
	var noScripts []string
	notes.Table("command", "note")
	for _, c := range redisserver.Commands() {
		if !slices.Contains(groups, c.Group) {
			t.Errorf("%s is in the unknown group %q", c.Name, c.Group)
		}
		name := Code(strings.ToUpper(c.Name))
		names[c.Group] = append(names[c.Group], name)
		if c.Note != "" {
			notes.Row(name, c.Note)
		}
		if c.NoMulti != "" {
			refused.Row(name, c.NoMulti)
		} else if c.Route == redis.ToTable {
			refused.Row(name, "the keys are in many partitions; allowed with `redis.layout=single`")
		}
		if c.Has(redis.NoScripts) {
			noScripts = append(noScripts, name)
		}
	}
	s.Table("group", "commands")
	for _, g := range groups {
		s.Row(strings.Replace(g, "places", "geo", 1), strings.Join(names[g], ", "))
	}
	s.Printf("%s%s", notes.String(), refused.String())
	s.Printf("\nA script cannot call %s.\n", strings.Join(noScripts, ", "))
	s.Check(t, "redis-commands.md")
}
