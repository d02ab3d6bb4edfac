package serversim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"pegasus/netcore/resp"
)

// Every write of the main workloads has a unique value, and the order of each key's values is known
// without a look into the servers. So the history can be checked by a search for a cycle:
//
//   - A sequence is a string or a list to which all clients append. Its final value has the order.
//   - A register is a string that one client overwrites, and that all read.
//   - A lease is a string that exists before its first use, and that expires or is deleted once.

type action uint8

const (
	otherWrite action = iota // with no effect on the history
	readString
	readList
	appendString
	appendList
	readRegister
	setRegister
	probeLease
	renewLease
	deleteLease
	readBallast
)

func (a action) writes() bool {
	return a == otherWrite || a == appendString || a == appendList || a == setRegister || a == renewLease || a == deleteLease
}

func (a action) appends() bool { return a == appendString || a == appendList }

// step is the use of one key by an operation.
type step struct {
	action
	key     string
	element string // that it writes
	lease   *lease

	// The result, once there is one.
	answered bool
	seen     string // the elements that it has read; for a lease, "" if it is gone
	position int    // of the element that it has appended, from 1; 0: none was appended
}

// take stores the result of a step.
func (s *step) take(r resp.Reply) {
	s.answered = true
	switch s.action {
	case readString:
		s.seen = string(r.Text)
	case readRegister:
		s.seen = string(r.Text[:min(len(r.Text), elementLen)]) // without the padding
	case readList, readBallast:
		s.seen = concat(r)
	case appendString:
		s.position = int(r.Int()) / elementLen
	case appendList:
		s.position = int(r.Int())
	case probeLease, renewLease, deleteLease:
		if !r.IsNull() && string(r.Text) != "0" {
			s.seen = "alive"
		}
	}
}

func concat(list resp.Reply) string {
	var all strings.Builder
	for _, item := range list.Items {
		all.Write(item.Text)
	}
	return all.String()
}

// operation is a command, a script or a transaction.
type operation struct {
	client string
	text   string
	table  int
	// anyTable says that an earlier SELECT of its pipeline has not been confirmed.
	anyTable    bool
	steps       []*step
	transaction bool
	// separable marks an MGET or MSET, which is atomic only in some layouts.
	separable bool
	// signals marks a write that follows all earlier writes in the spread layout; see follows.
	signals bool
	earlier []*operation // in its pipeline

	outcome
	call, reply moment // reply is when the client has given up, if the outcome is unknown
	// noticed says that the server could notice the end of the client's connection at once.
	noticed bool
}

func (o *operation) has(f func(action) bool) bool {
	return slices.ContainsFunc(o.steps, func(s *step) bool { return f(s.action) })
}

func (o *operation) writes() bool { return o.has(action.writes) }

func (o *operation) String() string {
	var results []string
	for _, s := range o.steps {
		switch {
		case s.answered && s.appends():
			results = append(results, fmt.Sprintf("%s@%d", s.key, s.position))
		case s.answered && s.action != setRegister && s.action != otherWrite:
			results = append(results, fmt.Sprintf("%s=%q", s.key, s.seen[max(len(s.seen)-3*elementLen, 0):]))
		}
	}
	return fmt.Sprintf("%.4fs to %.4fs %s in %s: %s: %s %v", o.call.at.Seconds(), o.reply.at.Seconds(), o.client, tableNames[o.table], o.text,
		[...]string{unknown: "UNKNOWN", succeeded: "ok", refused: "REFUSED"}[o.outcome], results)
}

// lease is a key with an expiry.
type lease struct {
	table   int
	key     string
	ttl     time.Duration
	created *operation
	// renewed is when the last successful renewal, or the creation, was sent.
	renewed time.Duration
}

// history has the operations of the main workloads, and the keys that they currently use.
type history struct {
	operations []*operation
	inFlight   []*[]*operation // the pipelines that wait for replies
	appends    int
	registers  []string
	leases     [sharedTables]*lease
	longLeases []*lease
	ballast    [sharedTables]string
}

// appendsPerKeySet keeps the sequences short, although beyond the size of a large key.
const appendsPerKeySet = 150

// sequence returns the current key with a name, in which # stands for the number of the key set.
func (h *history) sequence(name string) string {
	return strings.ReplaceAll(name, "#", fmt.Sprint(h.appends/appendsPerKeySet))
}

// record adds an operation that is about to be sent.
func (w *world) record(o *operation) *operation {
	o.call = w.moment()
	w.history.operations = append(w.history.operations, o)
	return o
}

func (w *world) appendStep(a action, key string) *step {
	w.history.appends++
	return &step{action: a, key: key, element: w.unique()}
}
