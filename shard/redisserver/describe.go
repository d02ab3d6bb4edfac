package redisserver

import (
	"strings"

	"pegasus/engine/redis"
	"pegasus/netcore/resp"
)

// Described is a command as the manual and COMMAND list it.
type Described struct {
	Name, Group, Note string
	Arity             int
	Write             bool
	Keys              redis.Keys

	blocking, open bool
	movable        bool // the positions of its keys depend on the arguments
}

// Commands returns all commands that clients may use.
func Commands() (all []Described) {
	for _, o := range connCommands {
		if dataCommand([]byte(o.name)) == nil {
			all = append(all, Described{
				Name: o.name, Group: o.group, Note: o.note, Arity: o.arity, Write: o.write, Keys: o.keys,
				blocking: o.waits, open: o.open, movable: o.keys.Counted,
			})
		}
	}
	for _, c := range redis.Commands() {
		if o := connByName[c.Name]; c.Group != "" {
			all = append(all, Described{
				Name: c.Name, Group: c.Group, Note: c.Note, Arity: c.Arity, Write: c.Write, Keys: c.Keys,
				blocking: o != nil && o.waits, movable: c.MovableKeys(),
			})
		}
	}
	return all
}

// dataCommand returns the data command with a name that clients may use, or nil.
func dataCommand(name []byte) *redis.Command {
	if cmd := redis.Find(name); cmd != nil && cmd.Group != "" {
		return cmd
	}
	return nil
}

func command(_ *Conn, words [][]byte, w *resp.Writer) {
	all := Commands()
	sub := ""
	if len(words) > 1 {
		sub = strings.ToUpper(string(words[1]))
	}
	switch sub {
	case "", "INFO":
		if len(words) > 2 {
			w.Array(len(words) - 2)
			for _, name := range words[2:] {
				if d := describedAs(all, name); d != nil {
					d.info(w)
				} else {
					w.Null()
				}
			}
			return
		}
		w.Array(len(all))
		for i := range all {
			all[i].info(w)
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
				if d := describedAs(all, name); d != nil {
					some = append(some, *d)
				}
			}
		}
		w.Map(len(some))
		for i := range some {
			w.Text(some[i].Name)
			w.Map(2)
			w.Text("summary")
			w.Text(some[i].Note)
			w.Text("group")
			w.Text(some[i].Group)
		}
	case "GETKEYS":
		getkeys(words[2:], w)
	default:
		w.Error("ERR unknown subcommand '" + string(words[1]) + "'")
	}
}

func describedAs(all []Described, name []byte) *Described {
	for i := range all {
		if strings.EqualFold(all[i].Name, string(name)) {
			return &all[i]
		}
	}
	return nil
}

// info writes the ten fields of COMMAND INFO.
func (d *Described) info(w *resp.Writer) {
	w.Array(10)
	w.Text(d.Name)
	w.Int(int64(d.Arity))
	flags, categories := d.flags()
	statusSet(w, flags)
	fixed := d.fixedKeys()
	w.Int(int64(fixed.First))
	w.Int(int64(fixed.Last))
	w.Int(int64(fixed.Step))
	statusSet(w, categories)
	tips := strings.Fields(commandTips[d.Name])
	w.Set(len(tips))
	for _, tip := range tips {
		w.Text(tip)
	}
	d.keySpecs(w)
	w.Array(0) // subcommands
}

func statusSet(w *resp.Writer, words []string) {
	w.Set(len(words))
	for _, word := range words {
		w.Status(word)
	}
}

// commandTips say how cluster clients send a command and combine the replies.
var commandTips = map[string]string{
	"dbsize":   "request_policy:all_shards response_policy:agg_sum",
	"keys":     "request_policy:all_shards",
	"scan":     "request_policy:special response_policy:special",
	"flushdb":  "request_policy:all_shards response_policy:all_succeeded",
	"flushall": "request_policy:all_shards response_policy:all_succeeded",
	"mget":     "request_policy:multi_shard",
	"mset":     "request_policy:multi_shard response_policy:all_succeeded",
	"del":      "request_policy:multi_shard response_policy:agg_sum",
	"unlink":   "request_policy:multi_shard response_policy:agg_sum",
	"exists":   "request_policy:multi_shard response_policy:agg_sum",
	"touch":    "request_policy:multi_shard response_policy:agg_sum",
}

// groupCategories maps the groups of the manual to Redis' ACL categories.
var groupCategories = map[string]string{
	"strings": "@string", "keys": "@keyspace", "hashes": "@hash", "sets": "@set",
	"sorted sets": "@sortedset", "lists": "@list", "streams": "@stream", "places": "@geo",
	"hyperloglog": "@hyperloglog", "scripting": "@scripting", "pub/sub": "@pubsub",
	"transactions": "@transaction", "connection": "@connection",
}

// flags returns the command's flags and ACL categories.
func (d *Described) flags() (flags, categories []string) {
	switch {
	case d.Group == "pub/sub":
		flags = []string{"pubsub"}
	case d.Group == "transactions":
	case d.Write:
		flags, categories = []string{"write"}, []string{"@write"}
	case d.Keys.First > 0 || d.movable || d.Group == "keys":
		flags, categories = []string{"readonly"}, []string{"@read"}
	}
	if category, ok := groupCategories[d.Group]; ok {
		categories = append(categories, category)
	}
	if d.blocking {
		flags, categories = append(flags, "blocking"), append(categories, "@blocking")
	}
	if d.open {
		flags = append(flags, "no_auth")
	}
	if d.movable {
		flags = append(flags, "movablekeys")
	}
	return flags, categories
}

// fixedKeys returns the key positions that do not depend on the arguments.
func (d *Described) fixedKeys() redis.Keys {
	switch {
	case !d.Keys.Counted:
		return d.Keys
	case d.Keys.Last > 0:
		return redis.Keys{First: d.Keys.Last, Last: d.Keys.Last, Step: 1}
	}
	return redis.Keys{}
}

// keySpecs writes the key specifications of Redis 7.
func (d *Described) keySpecs(w *resp.Writer) {
	type search struct {
		kind   string
		names  []string
		values []int
	}
	index := func(at int) search { return search{"index", []string{"index"}, []int{at}} }
	var specs [][2]search // where the search begins, and how it finds the keys
	if k := d.fixedKeys(); k.First > 0 {
		if k.Last > 0 {
			k.Last -= k.First
		}
		find := search{"range", []string{"lastkey", "keystep", "limit"}, []int{k.Last, k.Step, 0}}
		specs = append(specs, [2]search{index(k.First), find})
	}
	if d.Keys.Counted {
		find := search{"keynum", []string{"keynumidx", "firstkey", "keystep"}, []int{0, 1, 1}}
		specs = append(specs, [2]search{index(d.Keys.First), find})
	} else if d.movable {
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

func getkeys(words [][]byte, w *resp.Writer) {
	if len(words) == 0 {
		w.Error("ERR wrong number of arguments for 'command|getkeys' command")
		return
	}
	cmd := dataCommand(words[0])
	if o := findConnCommand(words[0]); cmd == nil && o != nil {
		cmd = &redis.Command{Arity: o.arity, Keys: o.keys}
	}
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
