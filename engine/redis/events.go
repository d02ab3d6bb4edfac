package redis

import "pegasus/netcore/proto"

// Event is a message for subscribers. It is delivered after the request that caused it has
// committed.
type Event struct {
	Kind EventKind `thrift:"1"`
	// Name is the channel, or the key of a keyspace notification.
	Name []byte `thrift:"2"`
	// Text is the message, or the name of a keyspace notification.
	Text []byte `thrift:"3"`

	// countEnd is the offset in the reply just after the placeholder for the number of receivers,
	// or 0 if the reply has none.
	countEnd int
}

// EventKind determines the channel of an Event.
type EventKind int32

// The kinds of events.
const (
	Published EventKind = iota
	ShardPublished
	Keyspace
	Keyevent
)

// eventState collects the events and the tracked reads of one evaluation.
type eventState struct {
	events     []Event
	eventBytes int
	notified   int // number of the changes that have had their notifications

	tracker      proto.Tracker
	tracksReads  bool
	reads        []KeyRead
	tooManyReads bool
}

func (s *eventState) reset() { *s = eventState{} }

// TakeEvents returns the events of the last evaluation and passes their ownership to the caller.
func (s *eventState) TakeEvents() []Event {
	events := s.events
	s.events = nil
	return events
}
