package resp

// Room provides the memory of a reply while it is built.
type Room interface {
	// Grow asks for a total size in bytes, and returns the size that may be used. That is less if
	// the memory is not available.
	Grow(bytes int) (granted int)
}

// limit is the state of a Writer that has a Room. Only strings ask for memory. The numbers, headers
// and errors between them cannot be much larger than a request or its records, and are counted with
// the next string.
type limit struct {
	room    Room // nil: no limit
	start   int  // of the reply in B
	end     int  // the length of B up to which no memory is asked for
	refused bool
}

// Limit begins a reply at the end of B, which asks room for memory once it exceeds free bytes.
func (w *Writer) Limit(room Room, free int) {
	w.limit = limit{room: room, start: len(w.B), end: len(w.B) + free}
}

// Refused reports whether a string was left out for lack of memory, which makes the reply invalid.
func (w *Writer) Refused() bool { return w.refused }

// Replace replaces the reply that Limit has begun with an error.
func (w *Writer) Replace(text string) {
	w.B, w.refused = w.B[:w.start], false
	w.Error(text)
}

// largeReply is the length of B from which it grows by half, and not by a quarter as with append.
const largeReply = 1 << 20

// fits reports whether a string of n bytes may be appended.
func (w *Writer) fits(n int) bool { return w.room == nil || len(w.B)+n <= w.end || w.ask(n) }

func (w *Writer) ask(n int) bool {
	if w.refused {
		return false
	}
	bytes := len(w.B) + n - w.start
	granted := w.room.Grow(bytes)
	w.end, w.refused = max(w.end, w.start+granted), granted < bytes
	if !w.refused && w.end > cap(w.B) && len(w.B) > largeReply {
		w.B = append(make([]byte, 0, max(w.end, len(w.B)+len(w.B)/2)), w.B...)
	}
	return !w.refused
}

// Append appends replies that are already encoded.
func (w *Writer) Append(encoded []byte) {
	if w.fits(len(encoded)) {
		w.B = append(w.B, encoded...)
	}
}
