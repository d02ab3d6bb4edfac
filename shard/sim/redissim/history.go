package redissim

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// history collects the operations of the clients. The partitions report which requests have
// written, which decides about those without a reply, so the search for an order never has to
// guess.
type history struct {
	tags    int
	clients []*client
	numbers int
	sockets []*socket             // those with operations
	senders map[[2]uint64]*socket // by write ID
	byTag   [maxTags][]porcupine.Operation
	commits int
}

// commit is the time of a write, and its number among all.
type commit struct {
	at     time.Duration
	number int
}

// connectionLog has the writes of a connection, by operation.signature.
type connectionLog struct {
	commits    map[string][]commit
	answered   map[string]int // with a reply that shows an effect
	unanswered map[string][]porcupine.Operation
	latest     [maxTags][3]int // see operation.after
}

func (h *history) unique() int {
	h.numbers++
	return h.numbers
}

func (h *history) newOperation(k kind, tag int) *operation {
	op := &operation{kind: k, tag: tag, number: h.unique()}
	commands := strings.ReplaceAll(kinds[k].commands, "T", strconv.Itoa(tag))
	op.commands = strings.Split(strings.ReplaceAll(commands, "N", strconv.Itoa(op.number)), ";")
	return op
}

func (h *history) logOf(s *socket) *connectionLog {
	if l := &s.log; l.commits == nil {
		l.commits, l.answered, l.unanswered = map[string][]commit{}, map[string]int{}, map[string][]porcupine.Operation{}
		h.sockets = append(h.sockets, s)
	}
	return &s.log
}

// sent notes the connection of a request.
func (h *history) sent(s *socket, id *proto.WriteID) {
	if h.senders == nil {
		h.senders = map[[2]uint64]*socket{}
	}
	h.senders[[2]uint64{id.Client, id.Seq}] = s
}

// committed takes a request that has written.
func (h *history) committed(p *partition, r *request) {
	s, words := h.senders[[2]uint64{r.ID.Client, r.ID.Seq}], lastCommand(r.Args)
	if bytes.HasPrefix(words[1], []byte("{")) {
		signature, l := string(bytes.Join(words, []byte(" "))), h.logOf(s)
		h.commits++
		l.commits[signature] = append(l.commits[signature], commit{p.w.now(), h.commits})
	}
	for _, c := range h.clients {
		if string(words[1]) != ownKey(c.index) {
			continue
		}
		if version, _ := strconv.Atoi(string(words[2])); version < c.acked && s.abandonedAt < p.failedOver {
			p.w.fail("abandoned", "version %d of connection %d overwrites the acknowledged version %d", version, s.conn.id, c.acked)
		}
	}
}

func lastCommand(args []byte) [][]byte {
	var req proto.RedisRequest
	err := req.DecodeArgs(args)
	parser := resp.Parser{MaxBytes: len(args)}
	for n := 0; len(req.Commands) > 0 && err == nil; req.Commands = req.Commands[n:] {
		n, _, err = parser.Next(req.Commands)
	}
	invariant.Assertf(err == nil, "a committed request: %v", err)
	return parser.Words
}

// denials are the errors that promise that a command has had no effect.
var denials = []string{"LOADING ", "TRYAGAIN ", "ERR ERR_TIMEOUT"}

// add takes the operations of an exchange that has ended.
func (h *history) add(c *client, s *socket, ops []*operation, e *exchange) {
	w, l, end := c.w, h.logOf(s), 0
	for _, op := range ops {
		op.client, end = c.index, end+len(op.commands)
		entry := porcupine.Operation{ClientId: c.index, Input: op, Call: int64(e.sentAt)}
		if op.unanswered = end > len(e.replies); op.unanswered {
			l.unanswered[op.signature()] = append(l.unanswered[op.signature()], entry)
			continue
		}
		r := e.replies[end-1]
		if op.output, entry.Return = text(r.Reply), int64(r.at); r.IsError() {
			if w.Counts.Refusals++; !slices.ContainsFunc(denials, func(d string) bool { return strings.HasPrefix(op.output, d) }) {
				w.fail("linear", "unexpected error: %v", op)
			}
			continue
		}
		for _, key := range kinds[op.kind].keys {
			op.after[key], l.latest[op.tag][key] = l.latest[op.tag][key], op.number
		}
		if op.hadEffect() {
			l.answered[op.signature()]++
		}
		w.Counts.note(op)
		h.byTag[op.tag] = append(h.byTag[op.tag], entry)
	}
}

func (c *Counts) note(op *operation) {
	switch {
	case op.kind == exec && op.hadEffect():
		c.Commits++
	case op.kind == exec:
		c.Aborts++
	case op.kind == blockingPop && op.hadEffect():
		c.Popped++
	case op.kind == blockingPop:
		c.Empty++
	}
}

// resolve adds the unanswered operations of a connection that have written.
func (h *history) resolve(w *world, s *socket) {
	l := &s.log
	for _, signature := range slices.Sorted(maps.Keys(l.commits)) {
		commits, answered, unanswered := l.commits[signature], l.answered[signature], l.unanswered[signature]
		if len(commits) > answered+len(unanswered) {
			w.fail("once", "connection %d: %s has written %d times, with %d such replies and %d missing",
				s.conn.id, signature, len(commits), answered, len(unanswered))
			return
		}
		for i, c := range commits[min(answered, len(commits)):] {
			entry := unanswered[i]
			op := entry.Input.(*operation)
			entry.Return, op.rank = int64(c.at), c.number
			h.byTag[op.tag] = append(h.byTag[op.tag], entry)
			w.Counts.UnknownWrites++
		}
	}
}

// searchLimit makes a search that explodes report its seed. Most take milliseconds.
const searchLimit = 3 * time.Minute

var model = porcupine.Model{
	Init: func() any { return state{} },
	Step: func(s, op, _ any) (bool, any) { return s.(state).step(op.(*operation)) },
}

func (h *history) check(w *world) {
	for _, s := range h.sockets {
		h.resolve(w, s)
	}
	for tag, ops := range h.byTag {
		if w.Failure != nil {
			return
		}
		rankUnanswered(ops)
		switch porcupine.CheckOperationsTimeout(model, ops, searchLimit) {
		case porcupine.Illegal:
			w.fail("linear", "no Redis produces the history of hash tag %d:%s", tag, whereStuck(ops))
		case porcupine.Unknown:
			w.fail("search", "the history of hash tag %d is undecided after %v", tag, searchLimit)
		}
	}
}

// rankUnanswered numbers the unanswered operations from 0, in the order of their commits. A stall
// leaves dozens of them, which are too many for a search among all orders.
func rankUnanswered(ops []porcupine.Operation) {
	var unanswered []*operation
	for _, entry := range ops {
		if op := entry.Input.(*operation); op.unanswered {
			unanswered = append(unanswered, op)
		}
	}
	slices.SortFunc(unanswered, func(a, b *operation) int { return a.rank - b.rank })
	for i, op := range unanswered {
		op.rank = i
	}
}

// whereStuck lists the operations around the first that has no place in the longest possible order.
func whereStuck(ops []porcupine.Operation) string {
	slices.SortStableFunc(ops, func(a, b porcupine.Operation) int { return cmp.Compare(a.Return, b.Return) })
	_, info := porcupine.CheckOperationsVerbose(model, ops, 0)
	var longest []int
	for _, order := range info.PartialLinearizations()[0] {
		if len(order) > len(longest) {
			longest = order
		}
	}
	stuck := 0
	for slices.Contains(longest, stuck) {
		stuck++
	}
	var lines strings.Builder
	for i := max(stuck-15, 0); i <= stuck; i++ {
		fmt.Fprintf(&lines, "\n\t%v to %v, %v", time.Duration(ops[i].Call), time.Duration(ops[i].Return), ops[i].Input)
	}
	return lines.String()
}
