package redissim

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// This file is the single Redis for the runs of the spread layout. It shares no code with the
// product.

// database has a string as a list of one element. Its lists are never changed in place.
type database map[string][]string

// script copies its second key to the first, sets the second, and pushes to the third. It has no
// spaces, which would divide the command.
const script = "redis.call('mset',KEYS[1],redis.call('get',KEYS[2])or(0),KEYS[2],ARGV[1]);" +
	"return(redis.call('rpush',KEYS[3],ARGV[1]))"

const noSuchKey = "ERR no such key"

// outcome is the result of some commands.
type outcome struct {
	after   database
	output  string
	written []string // keys
}

// run executes commands atomically, and leaves d as it is.
func (d database) run(commands []string) outcome {
	o := outcome{after: d}
	var outputs []string
	for _, command := range commands {
		outputs = append(outputs, o.execute(strings.Fields(command)))
	}
	o.output = strings.Join(outputs, " ")
	return o
}

func (o *outcome) put(key string, elements ...string) {
	if len(o.written) == 0 {
		o.after = maps.Clone(o.after)
	}
	o.after[key], o.written = elements, append(o.written, key)
}

func (o *outcome) get(key string) string {
	if len(o.after[key]) == 0 {
		return null
	}
	return o.after[key][0]
}

func (o *outcome) push(key string, elements ...string) (length string) {
	o.put(key, slices.Concat(o.after[key], elements)...)
	return strconv.Itoa(len(o.after[key]))
}

func (o *outcome) pop(key, side string) string {
	list := o.after[key]
	switch last := len(list) - 1; {
	case last < 0:
		return null
	case side == "left":
		o.put(key, list[1:]...)
		return list[0]
	default:
		o.put(key, list[:last]...)
		return list[last]
	}
}

func (o *outcome) execute(words []string) (output string) {
	switch args := words[1:]; words[0] {
	case "get", "mget":
		var values []string
		for _, key := range args {
			values = append(values, o.get(key))
		}
		return strings.Join(values, " ")
	case "set", "mset":
		for pair := range slices.Chunk(args, 2) {
			o.put(pair[0], pair[1])
		}
	case "incrby":
		old, _ := strconv.Atoi(o.get(args[0])) // 0 if it is absent
		by, _ := strconv.Atoi(args[1])
		o.put(args[0], strconv.Itoa(old+by))
		return o.get(args[0])
	case "del":
		found := slices.DeleteFunc(args, func(key string) bool { return o.get(key) == null })
		for _, key := range found {
			o.put(key)
		}
		return strconv.Itoa(len(found))
	case "rename":
		if o.get(args[0]) == null {
			return noSuchKey
		}
		o.put(args[1], o.after[args[0]]...)
		o.put(args[0])
	case "rpush":
		return o.push(args[0], args[1:]...)
	case "lpop":
		return o.pop(args[0], "left")
	case "llen":
		return strconv.Itoa(len(o.after[args[0]]))
	case "lrange": // all elements
		return strings.Join(o.after[args[0]], " ")
	case "lmove": // to the right
		if output = o.pop(args[0], args[2]); output != null {
			o.push(args[1], output)
		}
		return output
	case "eval":
		keys, number := args[2:5], args[5]
		o.put(keys[0], strings.Replace(o.get(keys[1]), null, "0", 1))
		o.put(keys[1], number)
		return o.push(keys[2], number)
	case "watch":
	default:
		panic("the model lacks the command " + words[0])
	}
	return "OK"
}
