package keystore

import (
	"math"
	"slices"

	"pegasus/engine"
	"pegasus/netcore/resp"
)

// Piece is a whole key, or consecutive items of a large one. It is independent of the table's
// layout.
type Piece struct {
	Key     []byte
	Kind    Kind
	Expires int64 // Unix milliseconds; 0: never
	Items   []Item
	// Origin is the position of a list's first element. A copy keeps it, so that the change feed of
	// the source applies to the copy.
	Origin int64
	// Extended says that the source has an extended head. The copy then gets one too, because a
	// plain head cannot be marked as rewritten. For a string that means chunks.
	Extended bool
	// First and Last mark the ends of the key.
	First, Last bool
	// Number counts the pieces of a key from 0. ID distinguishes them from those of another attempt
	// to write the key; a writer that may repeat a piece chooses a random one.
	Number int64
	ID     uint64
	// Keep makes Write leave a key alone that exists.
	Keep bool
}

// Item is a string or a part of it, an element of a list, a member, a field, or a part of a stream.
type Item struct {
	Name    []byte // of a field
	Value   []byte
	Gap     int64 // the zero bytes before Value in an Extended string
	Score   float64
	Expires int64 // of a field, like Piece.Expires
	Stream  StreamPart
}

// Size returns the approximate size of the item in bytes.
func (i *Item) Size() int {
	if i.Stream != nil {
		return i.Stream.Size()
	}
	return len(i.Name) + len(i.Value)
}

// A piece is full at either size, so that it fits into a write unless a single item does not.
const (
	PieceItems = 1000
	PieceBytes = 256 << 10
)

// KeyError is the reason why a key cannot be read or written. The key is unchanged.
type KeyError string

func (e KeyError) Error() string { return string(e) }

// The errors of Read and Write.
const (
	ErrForeign  KeyError = "the key has records of another program under names that are reserved"
	ErrEmptyKey KeyError = "the empty key holds a string only"
	ErrChanged  KeyError = "the key was deleted or has changed its type between two pieces"
	// ErrExists means that a piece with Keep has found a key. Later pieces need not be written.
	ErrExists KeyError = "the key exists"
	// ErrInterrupted means that the key has to be written again from its first piece.
	ErrInterrupted KeyError = "the earlier pieces of the key are gone, or another writer has begun the key"
	ErrBadPiece    KeyError = "the piece is malformed"
)

// Position is the place in a key at which Read continues. The zero value is the start.
type Position struct {
	kind   Kind
	number int64
	from   []byte // a name, a list position, or the sort key of a stream's record
}

// pieceBuilder collects the items of a piece.
type pieceBuilder struct {
	Piece
	bytes int
	next  []byte
}

// add appends an item with its position, or ends the piece before it and returns false.
func (b *pieceBuilder) add(item Item, at []byte) bool {
	size := len(b.Key) + item.Size() // every record repeats the name
	if len(b.Items) == PieceItems || len(b.Items) > 0 && b.bytes+size > PieceBytes {
		b.Last, b.next = false, append([]byte{}, at...)
		return false
	}
	b.Items, b.bytes = append(b.Items, item), b.bytes+size
	return true
}

// Read returns the piece of a key that starts at a position, and the position of the next one
// unless the piece is the last. An absent key is one piece of KindNone. The pieces form a state
// that the key really had if all are read from one engine.Snapshot.
func (w *Tx) Read(name []byte, at Position) (p Piece, next Position, err error) {
	k := w.Open(name)
	b := pieceBuilder{Piece: Piece{Key: name, First: at.kind == KindNone, Last: true, Number: at.number}}
	if k.Exists() {
		b.Kind, b.Expires, b.Origin = k.kind, k.Deadline(), k.first
		b.Extended = k.extended
	}
	switch {
	case k.kind == KindForeign:
		return p, next, ErrForeign
	case !b.First && b.Kind != at.kind:
		return p, next, ErrChanged
	case k.IsChunked():
		k.readChunks(at.from, &b)
	case b.Kind == KindString && !b.First:
		return p, next, ErrChanged
	case b.Kind == KindString:
		b.add(Item{Value: k.str}, nil)
	case b.Kind == KindList:
		k.List().read(at.from, &b)
	case b.Kind == KindStream:
		k.Stream().read(at.from, &b)
	case b.Kind != KindNone:
		k.walkElements(at.from, part{}, func(name []byte, v engine.Value) bool {
			return b.add(k.item(name, v), name)
		})
	}
	if !b.Last {
		next = Position{b.Kind, at.number + 1, b.next}
	}
	return b.Piece, next, nil
}

// item converts the record of a field or member.
func (k *Key) item(name []byte, v engine.Value) Item {
	switch k.kind {
	case KindHash:
		return Item{Name: name, Value: v.User, Expires: k.Hash().FieldExpiry(name, v.Expire).At}
	case KindSorted:
		score, _ := resp.ParseFloat(v.User)
		return Item{Value: name, Score: score}
	}
	return Item{Value: name}
}

// Write stores a piece. The last piece of a key replaces a key of any type and size at once; the
// earlier ones are invisible until then (stage.go). Expired keys and fields are left out.
func (w *Tx) Write(p *Piece) error {
	k := w.Open(p.Key)
	exists := k.Exists()
	if native := k.kind == KindHash && !k.hasHead && !w.Env.RedisSlots && !w.Env.RedisSingle; native && p.Kind == KindString && p.Extended {
		k.forget() // the records stay, as they do when a string of one record is copied by a put
	}
	switch {
	case !p.isValid():
		return ErrBadPiece
	case k.kind == KindForeign:
		return ErrForeign
	case len(w.hash) == 0 && p.Kind > KindString:
		return ErrEmptyKey
	case !p.First || !p.Last:
		return k.stagePiece(p, exists)
	case p.Keep && exists:
		return ErrExists
	}
	k.Clear()
	if len(p.Items) == 0 || w.hasPassed(p.Expires) {
		return nil
	}
	if p.Kind == KindString {
		k.writeString(p)
		return nil
	}
	k.create(p.Kind, w.expiryOf(p))
	k.rewritten = true
	if p.Extended {
		k.extend()
	}
	k.first, k.last = p.origin(), p.origin()
	k.addItems(p.Items)
	return nil
}

// writeString stores a string of one piece under an absent key.
func (k *Key) writeString(p *Piece) {
	if !p.Extended && len(p.Items[0].Value) <= MaxString {
		k.Assign(p.Items[0].Value, k.w.expiryOf(p))
		return
	}
	k.Str().assignCopy(p.StringLength(), k.w.expiryOf(p), func(yield func(int64, []byte) bool) {
		at := int64(0)
		for _, i := range p.Items {
			if at += i.Gap; !yield(at, i.Value) {
				return
			}
			at += int64(len(i.Value))
		}
	})
	if k.IsChunked() {
		k.rewritten = true
		k.storeHead()
	}
}

// StringLength returns the number of bytes of a string that the piece covers.
func (p *Piece) StringLength() (n int64) {
	for i := range p.Items {
		n += p.Items[i].Gap + int64(len(p.Items[i].Value))
	}
	return n
}

func (p *Piece) origin() int64 {
	if p.Kind != KindList {
		return 0
	}
	return p.Origin
}

func (w *Tx) hasPassed(deadline int64) bool { return deadline != 0 && deadline <= w.Now() }

func (w *Tx) expiryOf(p *Piece) Expiry {
	if p.Expires == 0 {
		return w.DefaultExpiry()
	}
	return Expiry{At: p.Expires, Coarse: p.Expires%1000 == 0 && MayRound(p.Expires-w.Now(), false)}
}

// isValid reports whether the items fit the type.
func (p *Piece) isValid() bool {
	switch {
	case p.Kind >= KindForeign, p.Kind == KindString && !p.Extended && len(p.Items) > 1:
		return false
	case p.Origin < -maxPositions/2, p.Origin > maxPositions/2:
		return false
	case p.Kind == KindNone:
		return len(p.Items) == 0 && p.First && p.Last
	}
	return !slices.ContainsFunc(p.Items, func(i Item) bool {
		e, isEntry := i.Stream.(EntryPart)
		pending, isPending := i.Stream.(PendingPart)
		badGap := i.Gap < 0 || i.Gap > MaxChunked || i.Gap > 0 && !p.Extended
		return badGap || isPending && pending.ID.IsZero() || (i.Stream != nil) != (p.Kind == KindStream) || math.IsNaN(i.Score) || isEntry && len(e.Fields)%2 != 0
	})
}

func (k *Key) addItems(items []Item) {
	switch k.kind {
	case KindString:
		k.appendItems(items)
	case KindHash:
		for _, i := range items {
			if i.Expires == 0 {
				k.Hash().PutField(i.Name, i.Value, 0)
			} else if !k.w.hasPassed(i.Expires) {
				k.Hash().ExpireField(i.Name, i.Value, i.Expires)
			}
		}
		k.Save()
	case KindSorted:
		for _, i := range items {
			was, exist := k.Sorted().Score(i.Value)
			k.Sorted().SetScore(i.Value, i.Score, was, exist)
		}
		k.Save()
	case KindSet:
		k.Set().Add(valuesOf(items))
	case KindList:
		k.List().Push(valuesOf(items), false)
	case KindStream:
		s := k.Stream()
		for _, i := range items {
			s.Restore(i.Stream)
		}
	}
}

func valuesOf(items []Item) [][]byte {
	values := make([][]byte, len(items))
	for i := range items {
		values[i] = items[i].Value
	}
	return values
}
