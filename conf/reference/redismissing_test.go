//go:build system

package reference

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/engine/redis"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
)

// TestMissingRedisCommands lists the commands of the newest Redis that the command table lacks, and
// the subcommands that a server does not know.
func TestMissingRedisCommands(t *testing.T) {
	t.Parallel()
	cluster := onebox.Start(t, onebox.Options{Metas: 1, Replicas: 1, Redis: true, Steady: true, SmallLog: true})
	ports, err := cluster.Redis()
	if err != nil {
		t.Fatal(err)
	}
	original := redistest.Dial(t, redistest.StartNewest(t))
	ask := func(line string) resp.Reply {
		reply, err := resp.Decode([]byte(original.Do(line)))
		if err != nil || reply.IsError() {
			t.Fatalf("%s: %s, %v", line, reply.Text, err)
		}
		return reply
	}
	knowsSubcommand := func(name string) bool {
		arity := int(ask("command info " + name).At(0).At(1).Int())
		line := strings.Replace(name, "|", " ", 1) + strings.Repeat(" 0", max(arity, -arity)-2)
		c := redistest.Dial(t, ports[0]) // a command may change or end its connection
		defer c.Close()
		reply := strings.ToLower(c.Do(line))
		return !strings.HasPrefix(reply, "-err unknown subcommand") && !strings.HasPrefix(reply, "-err wrong number of arguments")
	}
	missing := map[string][]string{}
	for _, item := range ask("command list").Items {
		name := string(item.Text)
		parent, sub, isSub := strings.Cut(name, "|")
		switch known := redis.FindPublic([]byte(parent)) != nil; {
		case !known && isSub, sub == "help", known && (!isSub || knowsSubcommand(name)):
			continue
		}
		group := "other"
		docs := ask("command docs " + name).At(1).Items
		if i := slices.IndexFunc(docs, func(r resp.Reply) bool { return string(r.Text) == "group" }); i >= 0 {
			group = cmp.Or(string(docs[i+1].Text), group)
		}
		missing[group] = append(missing[group], Code(strings.ToUpper(strings.Replace(name, "|", " ", 1))))
	}
	_, version, _ := strings.Cut(string(ask("info server").Text), "redis_version:")
	var s Section
	s.Table("group in Redis "+strings.Fields(version)[0], "missing here")
	for _, group := range slices.Sorted(maps.Keys(missing)) {
		s.Row(group, strings.Join(slices.Sorted(slices.Values(missing[group])), ", "))
	}
	s.Check(t, "redis-missing.md")
}
