package pubsub

import (
	"time"

	"pegasus/engine/redis"
	"pegasus/netcore/access"
)

const (
	// MaxLag is how long the messages of a table wait for a subscriber that is not ready.
	MaxLag = time.Second
	// The cost of sending a message to a subscriber, in steps.
	sendSteps    = 32
	bytesPerStep = 16
)

// delivery passes the events of a request to their subscribers.
type delivery struct {
	table  access.Table
	db     string
	events []redis.Event
	next   int // of events

	// These concern the event before next.
	channel, payload []byte
	matcher          matcher
	kind             Kind
	name             string        // of the subscription that receivers have
	receivers        []*Subscriber // those that have yet to get it
	waitsSince       int64         // 0 unless it has waited for a subscriber
}

func newDelivery(h *Hub, r *Request, result *Result) *delivery {
	result.Counts = make([]int64, len(r.Events))
	table := access.Table{Name: r.Table, Allowed: r.Allowed, Original: r.Original}
	return &delivery{table: table, db: h.databases().number(r.Table, r.Numbered), events: r.Events}
}

func (d *delivery) advance(h *Hub, result *Result, steps *int) progress {
	for {
		switch {
		case len(d.receivers)+len(d.matcher.patterns) == 0 && d.next == len(d.events):
			return finished
		case *steps <= 0:
			return unfinished
		case len(d.receivers) > 0:
			if !d.send(h, result, steps) {
				return waiting
			}
		case len(d.matcher.patterns) > 0:
			if pattern, ok := d.matcher.next(h, d.table, d.channel, steps); ok {
				d.address(h, Pattern, pattern)
			}
		default:
			d.begin(h, steps)
		}
	}
}

// begin takes the next event.
func (d *delivery) begin(h *Hub, steps *int) {
	e := &d.events[d.next]
	d.next++
	d.channel, d.payload = e.Message(d.db)
	d.waitsSince = 0
	*steps -= sendSteps + len(d.channel)/bytesPerStep
	switch {
	case h.databases().Forged(d.channel, d.table.Name):
	case e.Kind == redis.ShardPublished:
		d.address(h, ShardChannel, string(d.channel))
	default:
		d.address(h, Channel, string(d.channel))
		d.matcher = matcher{patterns: h.patternList(steps)}
	}
}

// address makes the subscribers of a name the next receivers.
func (d *delivery) address(h *Hub, kind Kind, name string) {
	d.kind, d.name = kind, name
	if s := h.subscribers[kind][name]; s != nil {
		d.receivers = s.list()
	}
}

// send serves the next receiver. It returns false if that has to be tried again later.
func (d *delivery) send(h *Hub, result *Result, steps *int) bool {
	s, size := d.receivers[0], len(d.name)+len(d.channel)+len(d.payload)
	*steps -= sendSteps
	switch table, subscribed := s.names[d.kind][d.name]; {
	case !subscribed:
	case !s.Client.MayRead(d.table):
		if table == d.table.Name {
			s.Client.Revoked()
		}
	case !s.Client.Ready(size) && d.mayWait(h.Loop.Now()):
		return false
	case s.Client.Deliver(d.kind, d.name, d.channel, d.payload):
		result.Counts[d.next-1]++
		*steps -= size / bytesPerStep
	}
	d.receivers = d.receivers[1:]
	return true
}

// mayWait bounds the wait of a message for all its receivers together.
func (d *delivery) mayWait(now int64) bool {
	if d.waitsSince == 0 {
		d.waitsSince = now
	}
	return now-d.waitsSince < int64(3*MaxLag)
}
