package keystore

import (
	"pegasus/engine"
	"pegasus/engine/rrdb"
)

// A native write under a string in chunks first makes it one record again, so it has the effect that
// it has under any other string.

// removedAtOnce is the length up to which a native write deletes all chunks itself. While the
// background deletes them, the name cannot take both a string and fields.
const removedAtOnce = 8 << 20

// undivide removes the head and the chunks of a string. With keep the string becomes one record.
func (k *Key) undivide(keep bool) {
	var value []byte
	e := k.Expiry()
	if keep {
		value = k.Bytes()
	}
	if keep || k.size <= removedAtOnce {
		k.w.removeRange(k.chunkRange())
		k.vacate(false)
	} else {
		k.drop()
	}
	if keep {
		k.Assign(value, e)
	}
}

// isLive reports whether a stored value, which is empty for an absent record, has not expired. A
// malformed one counts as live, so that its reader reports it.
func isLive(env *rrdb.Env, stored []byte) bool {
	if len(stored) == 0 {
		return false
	}
	_, exist, err := env.Live(engine.Found, stored)
	return exist || err != nil
}

// assembled returns a string in chunks as a stored value in layout engine.DataV1. Its header has the
// timetag of the head, and the expiry rounded up.
func (k *Key) assembled(withValue bool) []byte {
	size := 0
	if withValue {
		if size = int(k.size); size > MaxString {
			k.w.Stop(ErrStringTooLong)
		}
		k.w.reserve(size)
		if k.w.Stopped() {
			return nil
		}
	}
	stored := engine.AppendValueHeader(make([]byte, 0, engine.ValueHeaderLen+size), secondOf(k.expiresAt), k.timetag)
	k.Str().ReadAt(stored[engine.ValueHeaderLen:][:size], 0)
	return stored[:engine.ValueHeaderLen+size]
}
