package redis

import (
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/resp"
)

// Work is the evaluation of one request's commands: a transaction and its reply.
type Work struct {
	keystore.Tx
	Out resp.Writer
	// ReadOnly makes commands that write fail.
	ReadOnly bool
	// Trial is set off the loop for a worker that must soon be free again. A script that computes
	// for long is then Blocked and Long, as on the loop.
	Trial bool
	// Locked, unless nil, lets a request use several hash keys, and accepts those that it has.
	Locked func(hashKey []byte) bool
	// Guesses counts the reads that the store of such a request has answered with a guess. It must
	// discard an evaluation with any.
	Guesses int
	// Cancelled, unless nil, is polled while a script computes, and stops it; see Cancellable.
	Cancelled func() bool

	scriptState
	eventState
	watchState

	memory       workMemory
	usage        keyUsage
	parser       resp.Parser
	skipped      []DueHash
	outermost    call // saves an allocation for each command that is not nested
	together     bool // the request is a transaction
	wholeSeconds bool // every expiry is rounded up
	rehearsing   bool // the reply is not needed
}

// Errors for requests that cannot run in one transaction.
const (
	// TooLarge is the error for writes that do not fit into one mutation.
	TooLarge = "ERR " + string(keystore.ErrTooLarge)
	// CrossSlot is the error for keys that cannot be used together.
	CrossSlot = "CROSSSLOT Keys in request don't hash to the same slot; " + CrossSlotHint
	// CrossSlotHint ends every CROSSSLOT error.
	CrossSlotHint = "give them one hash tag, or use a table created with redis.layout=spread or redis.layout=single"
)

func (w *Work) begin(hash []byte) {
	w.Begin(hash)
	w.Reply, w.ExpiryNotices, w.CrossTag = &w.Out.B, w.notifiesExpiry(), w.Locked != nil
	w.Out.B, w.wholeSeconds, w.Writing = w.Out.B[:0], false, !w.ReadOnly
	w.Out.Limit((*replyRoom)(w), replyStep)
	w.skipped, w.rehearsing = nil, false
	w.scriptState.reset()
	w.eventState.reset()
}

// aborted is the Err of an evaluation that replies with this error text and has no effect.
type aborted string

func (a aborted) Error() string { return string(a) }

// abort makes the whole request reply with an error and have no effect.
func (w *Work) abort(text string) { w.Stop(aborted(text)) }

// end replaces the reply of a request that was aborted or has exceeded a limit.
func (w *Work) end() {
	if len(w.Out.B) > keystore.MaxReply {
		w.Stop(keystore.ErrReplyTooLarge)
	}
	if w.Blocked {
		return
	}
	if w.Err == keystore.ErrNoRoom && !w.ReadOnly { // a read waits for memory instead
		w.Err = aborted(NoMemory)
	}
	switch err := w.Err.(type) {
	case aborted:
		w.Refuse(string(err))
	case keystore.LimitError:
		w.Refuse("ERR " + string(err))
	}
}

// Refuse discards the evaluation and replies with an error instead.
func (w *Work) Refuse(text string) {
	w.discard()
	if cap(w.Out.B) > maxKept {
		w.Out.B = nil
	}
	w.Out.Error(text)
}

// discard drops the writes and the reply. The verdict that replaces them rests on the same reads.
func (w *Work) discard() {
	spent, until := w.Spent, w.LiveUntil()
	w.begin(w.HashKey())
	w.Spent = spent
	w.RelyUntil(until)
}
