package order

import "pegasus/engine/redis/keystore"

// Class says which earlier commands a command waits for, apart from those that Admit considers.
type Class uint8

// The classes.
const (
	// Ordinary is a command on keys, or a part of a transaction.
	Ordinary Class = iota
	// Local is a command that the port answers. It may change how requests are sent, or report on
	// them, so it does not pass the queue.
	Local
	// Watch is WATCH, which must see the effects of earlier requests, and is chained to them.
	Watch
	// Barrier waits until all earlier replies are sent.
	Barrier
)

// Enter reports whether a command for a table with some layout may be served. isIdle says that all
// earlier replies are sent.
func (o *Order) Enter(class Class, layout keystore.Layout, isIdle bool) bool {
	switch {
	case isIdle:
		o.layout, o.isRebuilt = layout, false
		return true
	case layout != o.layout, o.isRebuilt:
		return false
	}
	return class == Ordinary || class == Local && !o.HasQueue() || class == Watch && !o.isUnanswered(o.unchained)
}

// Watching records a WATCH that has started. end is the number of the next reply.
func (o *Order) Watching(end uint64) { o.latest, o.watch = end, end }

// IsWatching reports whether a WATCH is unanswered.
func (o *Order) IsWatching() bool { return o.isUnanswered(o.watch) }

// Rebuilt records that a request has got the hash keys of another layout.
func (o *Order) Rebuilt() { o.isRebuilt = true }

// ChangeTable makes the writes so far count as under other hash keys than any later one.
func (o *Order) ChangeTable() {
	for i := range o.writes {
		o.writes[i][1] = o.writes[i][0]
	}
}

// BeginExclusive keeps all later commands from being served until the matching EndExclusive.
func (o *Order) BeginExclusive() { o.exclusive++ }

// EndExclusive reverts a BeginExclusive.
func (o *Order) EndExclusive() { o.exclusive-- }

// IsExclusive reports whether the input must pause for an exclusive command.
func (o *Order) IsExclusive() bool { return o.exclusive > 0 }
