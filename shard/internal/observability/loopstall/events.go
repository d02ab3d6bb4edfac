package loopstall

import (
	"cmp"
	"slices"
)

// The events of Redis's LATENCY are the stalls by their main cause.

// keptSpikes is the length of an event's history, as in Redis.
const keptSpikes = 160

// Spike is the longest stall of an event within one second.
type Spike struct {
	At     int64 `thrift:"1"` // Unix seconds
	Millis int64 `thrift:"2"`
}

// Event is the history of the stalls with one main cause.
type Event struct {
	Name   string  `thrift:"1"`
	Spikes []Spike `thrift:"2"` // the oldest first
	// Longest is in milliseconds, and also covers the spikes that have left the history.
	Longest int64 `thrift:"3"`
}

// Add inserts a spike.
func (e *Event) Add(s Spike) {
	e.Longest = max(e.Longest, s.Millis)
	i, found := slices.BinarySearchFunc(e.Spikes, s.At, func(s Spike, at int64) int { return cmp.Compare(s.At, at) })
	if found {
		e.Spikes[i].Millis = max(e.Spikes[i].Millis, s.Millis)
		return
	}
	e.Spikes = slices.Insert(e.Spikes, i, s)
	e.Spikes = slices.Delete(e.Spikes, 0, max(len(e.Spikes)-keptSpikes, 0))
}

// Merge combines the events of several servers, and sorts them by name.
func Merge(events []Event) (merged []Event) {
	for _, e := range events {
		i, found := slices.BinarySearchFunc(merged, e.Name, func(e Event, name string) int { return cmp.Compare(e.Name, name) })
		if !found {
			merged = slices.Insert(merged, i, Event{Name: e.Name})
		}
		merged[i].Longest = max(merged[i].Longest, e.Longest)
		for _, s := range e.Spikes {
			merged[i].Add(s)
		}
	}
	return merged
}

func eventName(c int) string { return "loop-" + Cause(c).String() }

// Events returns the events that have a history.
func (r *Recorder) Events() (list []Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for c, e := range r.events {
		if len(e.Spikes) > 0 {
			list = append(list, Event{Name: eventName(c), Spikes: slices.Clone(e.Spikes), Longest: e.Longest})
		}
	}
	return list
}

// ResetEvents forgets the history of some events. The stalls stay in the slow log.
func (r *Recorder) ResetEvents(names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for c := range r.events {
		if slices.Contains(names, eventName(c)) {
			r.events[c] = Event{}
		}
	}
}
