package rdb

// Values that a table cannot store are parsed only to find their end.

// skipValue reports false for a type that is unknown.
func (r *reader) skipValue(of byte) bool {
	switch of {
	case typeModule:
		r.piece.Unread = "type " + r.skipModule()
	case typeArray:
		r.piece.Unread = "type array"
		r.skipArray()
	default:
		return false
	}
	return true
}

// skipModule returns the name of the module's type.
func (r *reader) skipModule() string {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	id := r.length() // nine letters of six bits, and ten bits of a version
	var name [9]byte
	for i := range name {
		name[i] = letters[id>>(58-6*i)&63]
	}
	r.skipModuleData()
	return string(name[:])
}

func (r *reader) skipModuleData() {
	const end, signed, unsigned, float, double, text = 0, 1, 2, 3, 4, 5
	for {
		switch tag := r.length(); tag {
		case end:
			return
		case signed, unsigned:
			r.length()
		case float:
			r.fixed(4)
		case double:
			r.fixed(8)
		case text:
			r.skipText()
		default:
			r.corrupt("invalid module opcode %d", tag)
		}
	}
}

// skipKeyMeta skips the metadata that modules have attached to the next key.
func (r *reader) skipKeyMeta() {
	r.each(func() {
		r.fixed(4)
		r.skipModuleData()
	})
}

func (r *reader) skipArray() {
	const integer, float = 1, 2
	count := r.length()
	if r.length() != 0 {
		r.length() // where the next element is inserted
	}
	r.times(count, func() {
		r.length() // the index
		if tag := r.length(); tag == integer || tag == float {
			r.fixed(8)
		} else {
			r.skipText()
		}
	})
}
