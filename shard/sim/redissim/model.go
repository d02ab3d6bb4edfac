package redissim

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"pegasus/netcore/resp"
)

// This file is the single Redis against which histories are checked. It shares no code with the
// product.

type kind uint8

const (
	get kind = iota
	set
	incr
	del
	hget
	hset
	hdel
	push
	pop
	blockingPop
	llen
	watchKey // of the hash
	exec     // deletes the field of the hash and increments the counter
)

// The keys of a hash tag.
const counterKey, hashKey, listKey = 0, 1, 2

const blockTime = 300 * time.Millisecond

// kinds has the commands of each kind, with T for the hash tag and N for a unique number.
var kinds = [...]struct {
	commands string
	keys     []int
}{
	get:         {"get {T}s", []int{counterKey}},
	set:         {"set {T}s N", []int{counterKey}},
	incr:        {"incrby {T}s N", []int{counterKey}},
	del:         {"del {T}s", []int{counterKey}},
	hget:        {"hget {T}h f", []int{hashKey}},
	hset:        {"hset {T}h f N", []int{hashKey}},
	hdel:        {"hdel {T}h f", []int{hashKey}},
	push:        {"rpush {T}l N", []int{listKey}},
	pop:         {"lpop {T}l", []int{listKey}},
	blockingPop: {fmt.Sprint("blpop {T}l ", blockTime.Seconds()), []int{listKey}},
	llen:        {"llen {T}l", []int{listKey}},
	watchKey:    {"watch {T}h", []int{hashKey}},
	exec:        {"multi;hdel {T}h f;incrby {T}s N;exec", []int{counterKey, hashKey}},
}

// operation is a command or a transaction of a client.
type operation struct {
	kind     kind
	tag      int
	number   int // unique, and ascending in the order of issue
	commands []string

	client int
	// after has, by key, the number of the connection's previous operation.
	after [3]int
	// output is the reply as text. An unanswered operation is known only to have had an effect.
	output     string
	unanswered bool
	rank       int // among the unanswered operations
}

// signature is the last command of the request with which an operation writes.
func (op *operation) signature() string {
	switch op.kind {
	case exec:
		return op.commands[2]
	case blockingPop:
		return fmt.Sprintf("lpop {%d}l", op.tag)
	}
	return op.commands[0]
}

// hadEffect reports whether the output shows that the operation has written.
func (op *operation) hadEffect() bool {
	switch op.kind {
	case set, incr, hset, push:
		return true
	case del, hdel:
		return op.output == "1"
	case pop, blockingPop, exec:
		return op.output != null
	}
	return false
}

func (op *operation) String() string {
	if op.unanswered {
		return fmt.Sprintf("client %d: %s, unanswered", op.client, strings.Join(op.commands, "; "))
	}
	return fmt.Sprintf("client %d: %s = %s", op.client, strings.Join(op.commands, "; "), op.output)
}

const null = "nil"

// text returns a reply in the form of the model's outputs.
func text(r resp.Reply) string {
	if r.IsNull() {
		return null
	}
	if r.Kind != '*' {
		return string(r.Text)
	}
	var items []string
	for _, item := range r.Items {
		items = append(items, text(item))
	}
	return strings.Join(items, " ")
}

// state holds the keys of a hash tag. 0 stands for an absent value.
type state struct {
	counter, field int
	unanswered     int    // operations so far
	list           string // each element is followed by a space
	watching       [maxClients]bool
	latest         [maxClients][3]int // the number of each client's latest operation, by key
}

func value(n int) string {
	if n == 0 {
		return null
	}
	return strconv.Itoa(n)
}

func count(yes bool) string {
	if yes {
		return "1"
	}
	return "0"
}

// step applies an operation, and reports whether Redis could have given its output.
func (s state) step(op *operation) (bool, state) {
	if op.unanswered {
		done := *op
		done.output = s.execute(op)
		s.unanswered++
		return op.rank == s.unanswered-1 && done.hadEffect(), s
	}
	for _, key := range kinds[op.kind].keys {
		if s.latest[op.client][key] < op.after[key] {
			return false, s
		}
		s.latest[op.client][key] = op.number
	}
	if op.kind == exec {
		watched := s.watching[op.client]
		if s.watching[op.client] = false; op.output == null || !watched {
			return op.output == null, s // the manual lists further reasons for an abort
		}
	}
	output := s.execute(op)
	return output == op.output, s
}

func (s *state) execute(op *operation) (output string) {
	switch op.kind {
	case get:
		return value(s.counter)
	case set:
		s.counter = op.number
	case incr:
		s.counter += op.number
		return value(s.counter)
	case del:
		output, s.counter = count(s.counter != 0), 0
		return output
	case hget:
		return value(s.field)
	case hset:
		return count(!s.setField(op.number))
	case hdel:
		return count(s.setField(0))
	case push:
		s.list += fmt.Sprint(op.number, " ")
		fallthrough
	case llen:
		return strconv.Itoa(strings.Count(s.list, " "))
	case pop, blockingPop:
		if s.list == "" {
			return null
		}
		if output, s.list, _ = strings.Cut(s.list, " "); op.kind == blockingPop {
			return fmt.Sprintf("{%d}l %s", op.tag, output)
		}
		return output
	case watchKey:
		s.watching[op.client] = true
	case exec:
		s.counter += op.number
		return count(s.setField(0)) + " " + value(s.counter)
	}
	return "OK"
}

// setField sets or deletes the field, and reports whether it existed.
func (s *state) setField(n int) (existed bool) {
	if existed = s.field != 0; existed || n != 0 {
		s.field, s.watching = n, [maxClients]bool{}
	}
	return existed
}
