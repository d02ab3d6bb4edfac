package redisserver

import (
	"slices"
	"strings"
	"sync"

	"pegasus/engine/redis"
	"pegasus/netcore/resp"
)

// Commands returns all commands that clients may use, in the order of the manual.
func Commands() []redis.Command {
	return slices.DeleteFunc(slices.Clone(redis.Commands()), func(c redis.Command) bool { return c.Group == "" })
}

// describedCommands is Commands without a copy for each call.
var describedCommands = sync.OnceValue(func() (all []*redis.Command) {
	for _, c := range Commands() {
		all = append(all, &c)
	}
	return all
})

// respondCommand answers COMMAND.
func respondCommand(_ *Conn, words [][]byte, w *resp.Writer) {
	all := describedCommands()
	sub := "INFO"
	if len(words) > 1 {
		sub = strings.ToUpper(string(words[1]))
	}
	switch sub {
	case "INFO":
		if len(words) > 2 {
			w.Array(len(words) - 2)
			for _, name := range words[2:] {
				if d := redis.FindPublic(name); d != nil {
					commandInfo(d, w)
				} else {
					w.Null()
				}
			}
			return
		}
		w.Array(len(all))
		for i := 0; i < len(all) && !w.Refused(); i++ {
			commandInfo(all[i], w)
		}
	case "COUNT":
		w.Int(int64(len(all)))
	case "LIST":
		w.Array(len(all))
		for i := range all {
			w.Text(all[i].Name)
		}
	case "DOCS":
		some := all
		if len(words) > 2 {
			some = nil
			for _, name := range words[2:] {
				if d := redis.FindPublic(name); d != nil {
					some = append(some, d)
				}
			}
		}
		w.Map(len(some))
		for i := range some {
			if w.Refused() {
				return
			}
			w.Text(some[i].Name)
			w.Map(2)
			w.Text("summary")
			w.Text(some[i].Note)
			w.Text("group")
			w.Text(some[i].Group)
		}
	case "GETKEYS":
		writeCommandKeys(words[2:], w)
	default:
		w.Error("ERR unknown subcommand '" + string(words[1]) + "'")
	}
}

// encodedInfos has the COMMAND INFO of each command by its ID, in RESP2 and RESP3. Any client may
// ask for them thousands of times at once, and encoding each anew would stall the loop.
var encodedInfos = sync.OnceValue(func() [][2][]byte {
	all := make([][2][]byte, len(redis.Commands()))
	for _, d := range describedCommands() {
		for i, v3 := range []bool{false, true} {
			w := resp.Writer{V3: v3}
			encodeInfo(d, &w)
			all[d.ID][i] = w.B
		}
	}
	return all
})

func commandInfo(d *redis.Command, w *resp.Writer) {
	encoded := &encodedInfos()[d.ID]
	if w.V3 {
		w.Append(encoded[1])
	} else {
		w.Append(encoded[0])
	}
}

// encodeInfo writes the ten fields of COMMAND INFO.
func encodeInfo(d *redis.Command, w *resp.Writer) {
	w.Array(10)
	w.Text(d.Name)
	w.Int(int64(d.Arity))
	flags, categories := commandFlags(d)
	statusSet(w, flags)
	fixed := fixedKeys(d)
	w.Int(int64(fixed.First))
	w.Int(int64(fixed.Last))
	w.Int(int64(fixed.Step))
	statusSet(w, categories)
	tips := strings.Fields(d.Tips)
	w.Set(len(tips))
	for _, tip := range tips {
		w.Text(tip)
	}
	keySpecs(d, w)
	w.Array(0) // subcommands
}

func statusSet(w *resp.Writer, words []string) {
	w.Set(len(words))
	for _, word := range words {
		w.Status(word)
	}
}

// groupCategories maps the groups of the manual to Redis' ACL categories.
var groupCategories = map[string]string{
	"strings": "@string", "keys": "@keyspace", "hashes": "@hash", "sets": "@set",
	"sorted sets": "@sortedset", "lists": "@list", "streams": "@stream", "places": "@geo",
	"hyperloglog": "@hyperloglog", "scripting": "@scripting", "pub/sub": "@pubsub",
	"transactions": "@transaction", "connection": "@connection",
}

// commandFlags returns the command's flags and ACL categories.
func commandFlags(d *redis.Command) (flags, categories []string) {
	switch {
	case d.Group == "pub/sub":
		flags = []string{"pubsub"}
	case d.Group == "transactions":
	case d.Write:
		flags, categories = []string{"write"}, []string{"@write"}
	case d.Keys.First > 0 || d.MovableKeys() || d.Group == "keys":
		flags, categories = []string{"readonly"}, []string{"@read"}
	}
	if category, ok := groupCategories[d.Group]; ok {
		categories = append(categories, category)
	}
	if d.Has(redis.Blocking) {
		flags, categories = append(flags, "blocking"), append(categories, "@blocking")
	}
	if d.Has(redis.BeforeLogin) {
		flags = append(flags, "no_auth")
	}
	if d.MovableKeys() {
		flags = append(flags, "movablekeys")
	}
	return flags, categories
}

// fixedKeys returns the key positions that do not depend on the arguments.
func fixedKeys(d *redis.Command) redis.Keys {
	switch {
	case !d.Keys.Counted:
		return d.Keys
	case d.Keys.Last > 0:
		return redis.Keys{First: d.Keys.Last, Last: d.Keys.Last, Step: 1}
	}
	return redis.Keys{}
}

// keySpecs writes the key specifications of Redis 7.
func keySpecs(d *redis.Command, w *resp.Writer) {
	type search struct {
		kind   string
		names  []string
		values []int
	}
	index := func(at int) search { return search{"index", []string{"index"}, []int{at}} }
	var specs [][2]search // where the search begins, and how it finds the keys
	if k := fixedKeys(d); k.First > 0 {
		if k.Last > 0 {
			k.Last -= k.First
		}
		find := search{"range", []string{"lastkey", "keystep", "limit"}, []int{k.Last, k.Step, 0}}
		specs = append(specs, [2]search{index(k.First), find})
	}
	if d.Keys.Counted {
		find := search{"keynum", []string{"keynumidx", "firstkey", "keystep"}, []int{0, 1, max(d.Keys.Step, 1)}}
		specs = append(specs, [2]search{index(d.Keys.First), find})
	} else if d.MovableKeys() {
		specs = append(specs, [2]search{{kind: "unknown"}, {kind: "unknown"}})
	}
	access := []string{"RO", "access"}
	if d.Write {
		access = []string{"RW", "access", "update"}
	}
	w.Array(len(specs))
	for _, spec := range specs {
		w.Map(3)
		w.Text("flags")
		statusSet(w, access)
		for i, step := range []string{"begin_search", "find_keys"} {
			w.Text(step)
			w.Map(2)
			w.Text("type")
			w.Text(spec[i].kind)
			w.Text("spec")
			w.Map(len(spec[i].names))
			for j, name := range spec[i].names {
				w.Text(name)
				w.Int(int64(spec[i].values[j]))
			}
		}
	}
}

func writeCommandKeys(words [][]byte, w *resp.Writer) {
	if len(words) == 0 {
		w.Error("ERR wrong number of arguments for 'command|getkeys' command")
		return
	}
	cmd := redis.FindPublic(words[0])
	switch {
	case cmd == nil:
		w.Error("ERR Invalid command specified")
		return
	case !cmd.AcceptsArity(len(words)):
		w.Error("ERR Invalid number of arguments specified for command")
		return
	}
	var found [][]byte
	valid := cmd.EachKey(words, func(i int) bool {
		found = append(found, words[i])
		return true
	})
	switch {
	case !valid:
		w.Error("ERR Invalid arguments specified for command")
	case len(found) == 0 && !cmd.Keys.Optional:
		w.Error("ERR The command has no key arguments")
	default:
		w.Array(len(found))
		for _, name := range found {
			w.Bulk(name)
		}
	}
}
