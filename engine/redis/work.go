package redis

// Refuse discards the evaluation and replies with an error instead.
func (w *Work) Refuse(text string) {
	spent := w.Spent
	w.begin(w.hash)
	if w.Spent = spent; cap(w.Out.B) > maxKept {
		w.Out.B = nil
	}
	w.Out.Error(text)
}

// CrossSlot is the error for keys that cannot be used together.
const CrossSlot = "CROSSSLOT Keys in request don't hash to the same slot; " + CrossSlotHint

// CrossSlotHint ends every CROSSSLOT error.
const CrossSlotHint = "give them one hash tag, or use a table created with redis.layout=single"

// aborted is the Err of an evaluation that replies with this error text and has no effect.
type aborted string

func (a aborted) Error() string { return string(a) }

// abort makes the whole request reply with an error and have no effect.
func (s *Stored) abort(text string) { s.fail(aborted(text)) }
