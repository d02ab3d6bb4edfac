package redis

import (
	"strings"
	"time"

	"pegasus/engine/redis/script"
)

// maxScriptPattern bounds the time to match one name, during which a script cannot be stopped.
const maxScriptPattern = 1 << 10

// listKeys answers KEYS, SCAN and DBSIZE in a script, which needs all keys in its partition. Unlike
// KeyScan it sees the writes of the script and those in flight. SCAN returns all keys at once.
func (h *scriptHost) listKeys(command string, args [][]byte) (problem string) {
	w := h.w
	pattern, want := []byte("*"), ""
	switch {
	case !w.Env.RedisSingle:
		return "ERR a script can use " + strings.ToUpper(command) + " only in a table created with redis.layout=single"
	case command == "dbsize" && len(args) != 0, command == "keys" && len(args) != 1, command == "scan" && len(args) == 0:
		return scriptArity
	case command == "keys":
		pattern = args[0]
	case command == "scan" && string(args[0]) != "0":
		return "ERR invalid cursor"
	case command == "scan":
		for options := args[1:]; len(options) > 0; options = options[2:] {
			switch {
			case len(options) < 2:
				return syntaxError
			case isWord(options[0], "match"):
				pattern = options[1]
			case isWord(options[0], "type"):
				want = strings.ToLower(string(options[1]))
			case !isWord(options[0], "count"):
				return syntaxError
			}
		}
	}
	if len(pattern) > maxScriptPattern {
		return "ERR the pattern is longer than 1 KiB"
	}
	var found [][]byte
	h.eachName(func(name []byte) {
		if !w.match(pattern, name) {
			return
		}
		if k := w.Open(name); k.Exists() && (want == "" || want == k.Kind().String()) {
			found = append(found, name)
		}
	})
	switch command {
	case "dbsize":
		w.Out.Int(int64(len(found)))
		return ""
	case "scan":
		w.Out.Array(2)
		w.Out.Text("0")
	}
	w.Out.Array(len(found))
	for _, name := range found {
		w.Out.Bulk(name)
	}
	return ""
}

// eachName visits every name that may be a key under the request's hash key, within the time limit.
func (h *scriptHost) eachName(visit func(name []byte)) {
	w := h.w
	w.Enter()
	defer w.Leave()
	w.EachName(func(name []byte) bool {
		if visit(name); time.Now().After(h.deadline) {
			w.scriptStopped(script.ErrTime)
		}
		return true
	})
}
