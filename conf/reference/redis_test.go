package reference

import (
	"maps"
	"slices"
	"strconv"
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
			refused.Row(name, "the keys are in many partitions; allowed in the layouts `spread` and `single`")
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
	printCosts(&s)
	s.Check(t, "redis-commands.md")
}

func TestWritesThatNeedRead(t *testing.T) {
	var blind, revealing, options []string
	for _, c := range redisserver.Commands() {
		name := strings.ToUpper(c.Name)
		switch {
		case !c.Write:
		case c.NeedsRead([][]byte{[]byte(c.Name)}):
			revealing = append(revealing, Code(name))
		default:
			blind = append(blind, Code(name))
		}
		if c.ReadsWith.Names != nil {
			options = append(options, Code(name)+" with "+Code(strings.ToUpper(strings.Join(c.ReadsWith.Names, "`, `"))))
		}
	}
	var s Section
	s.Table("permissions", "Redis commands")
	s.Row("`write`", strings.Join(blind, ", "))
	s.Row("`write`, and `read` for an option", strings.Join(options, "; "))
	s.Row("`write` and `read`", strings.Join(revealing, ", "))
	CheckGenerated(t, "conf/docs/internals/security.md", s.String())
}

func printCosts(s *Section) {
	s.Printf("\n## Costs\n\nThe records and bytes that a command reads and writes follow the complexity that Redis documents, with these exceptions.\n")
	s.Printf("A large string is [in chunks](redis-compatibility.md#large-strings) once it has been changed in place.\n")
	s.Table("commands", "on", "cost", "reason")
	for _, bit := range slices.Sorted(maps.Keys(redis.CostExceptions)) {
		var names []string
		for _, c := range redisserver.Commands() {
			if c.Except&bit != 0 {
				names = append(names, Code(strings.ToUpper(c.Name)))
			}
		}
		e := redis.CostExceptions[bit]
		size := strconv.Itoa(e.Size)
		if n := len(size); n > 3 {
			size = size[:n-3] + "," + size[n-3:]
		}
		keys, verb := e.Keys, "reads "
		if e.Size > 0 && e.Reads != redis.OneStep {
			keys += " of up to " + size + " elements"
		}
		if e.Writes {
			verb = "reads and writes "
		}
		amounts := map[redis.Excess]string{
			redis.AllElements: "up to all of it", redis.AllBytes: "the whole value", redis.OneStep: "up to " + size + " elements",
			redis.CubeRoot: "for each rank up to 128 elements, or twice the cube root of their number",
		}
		s.Row(strings.Join(names, ", "), keys, verb+amounts[e.Reads], e.Reason)
	}
}
