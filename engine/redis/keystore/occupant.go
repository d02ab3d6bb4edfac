package keystore

// Occupant describes the stored key that records of a bulk load would join.
type Occupant struct {
	// Kind is the type that Redis clients see, or that of an expired head that is still stored.
	Kind Kind
	// HasHead is also true for the head of a deleted collection.
	HasHead bool
	// Fixed says that the head does not allow for more fields: it has a count, an expiry or records
	// to reclaim.
	Fixed bool
	// Chunked says that the head is that of a string, which no loaded record can replace.
	Chunked bool
}

// Occupant reads a key without changing it.
func (w *Tx) Occupant(name []byte) Occupant {
	var o Occupant
	if v, exist := w.get(w.at(name).home([]byte(markHead))); exist && IsHead(v.User) {
		h := parseHead(v.User)
		o = Occupant{Kind: h.kind, HasHead: true, Chunked: h.IsChunked(), Fixed: h.extended || v.Expire != 0 && v.Expire != w.lasting()}
	}
	if o.Kind == KindNone {
		if k := w.Open(name); k.Exists() {
			o.Kind = k.kind
		}
	}
	return o
}
