package keystore

import (
	"bytes"

	"pegasus/engine"
)

// skipAfter is how many further records of a key are stepped over before the scan seeks past the
// key.
const skipAfter = 32

// behind returns the raw key after the group of records that the current one belongs to.
func behind(hash, sort, name []byte, plain bool) []byte {
	switch {
	case !plain:
		return engine.AppendNext(nil, engine.AppendKey(engine.AppendKey(nil, hash, []byte(markTagged)), name, nil))
	case bytes.Compare(sort, []byte(markTagged)) < 0: // keys with this hash tag follow
		return engine.AppendKey(nil, hash, []byte(markTagged))
	}
	return engine.AppendNextHashKey(nil, hash)
}

// MaxScanBytes is the amount of data after which a step of a scan ends.
const MaxScanBytes = 4 << 20

// ScanKeys examines up to count keys of the partition from a raw key on, and returns the names that
// accept approves. A name may belong to no live key; see KindOf. next is nil at the end. Only
// committed records are scanned.
func (w *Tx) ScanKeys(from []byte, count int, accept func(name []byte) bool) (found [][]byte, next []byte) {
	from = bytes.Clone(from)
	var last, lastPlain []byte // keys already checked; records of tagged keys lie between those of others
	seen, size := 0, 0
	for again := true; again && w.Err == nil && !w.Blocked; {
		again = false
		same, full := 0, false
		w.walk(part{lower: from, upper: []byte{0xff, 0xff}, keysOnly: true}, func(raw, value []byte) bool {
			hash, sort, ok := engine.SplitKey(raw)
			if !ok || !w.Env.Owns(raw) {
				return true
			}
			if isDue(hash) {
				from, again = dueEnd, true
				return false
			}
			name, plain := named(hash, sort)
			if last != nil && bytes.Equal(name, last) || plain && lastPlain != nil && bytes.Equal(name, lastPlain) {
				if same++; same < skipAfter {
					return true
				}
				from, again = behind(hash, sort, name, plain), true
				return false
			}
			same = 0
			if seen == count || seen > 0 && w.bytes+size > MaxScanBytes {
				from, full = bytes.Clone(raw), true
				return false
			}
			if _, exist := live(w.Env, value, &w.Stored); !exist {
				return true
			}
			seen, size = seen+1, size+len(name)
			if last = bytes.Clone(name); plain {
				lastPlain = last
			}
			if accept(name) {
				found = append(found, last)
			}
			return true
		})
		if !again && !full {
			from = nil
		}
	}
	return found, from
}

// KindOf returns the type of any key of the partition, or KindNone if it does not exist.
func (w *Tx) KindOf(name []byte) Kind {
	hash := w.hash
	w.hash = w.HashKeyOf(name)
	k := w.Open(name)
	exists := k.Exists()
	if w.hash = hash; !exists {
		return KindNone
	}
	return k.kind
}

// EachName visits every name that may be a key under the transaction's hash key, with one seek
// each, until visit returns false. Unlike ScanKeys it sees buffered and in-flight writes.
func (w *Tx) EachName(visit func(name []byte) bool) {
	from := w.raw([]byte(markTagged))
	end := engine.AppendNext(nil, from)
	for name, tagged := w.hash, true; tagged && !w.Stopped() && visit(name); {
		tagged = false
		w.eachOf(part{lower: from, upper: end, expect: 1, keysOnly: true}, func(raw []byte, _ engine.Value) bool {
			_, sort, _ := engine.SplitKey(raw)
			found, plain := named(w.hash, sort)
			name, tagged = bytes.Clone(found), !plain
			return plain
		})
		from = behind(w.hash, nil, name, false)
	}
}
