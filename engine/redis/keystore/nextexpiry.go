package keystore

import "pegasus/engine"

// ForgetExpiries begins the reads that NextExpiry takes into account.
func (s *Stored) ForgetExpiries() { s.soonestExpire = 0 }

// noteExpiry records the expiry in the header of a live record.
func (s *Stored) noteExpiry(expire uint32) {
	if expire-1 < s.soonestExpire-1 { // 0 means never, and becomes the highest number
		s.soonestExpire = expire
	}
}

// earlier returns the earlier of two deadlines, of which 0 means never.
func earlier(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// NextExpiry returns the earliest time, in Unix milliseconds, at which the reads of a key since
// ForgetExpiries can have another result without a write, or 0 if there is none.
func (w *Tx) NextExpiry(name []byte) (at int64) {
	seen := w.soonestExpire
	var k *Key
	// If no stored record had an expiry, only the head can have one, so a large value is not read
	// again. The request's own writes are not among those records.
	if seen == 0 && w.Idle() {
		k = w.at(name)
		k.openHead()
	} else {
		k = w.Open(name)
	}
	at = k.Deadline()
	if k.kind == KindHash || k.kind == KindNone && k.expired == nil && seen != 0 && k.Exists() {
		at = earlier(at, k.Hash().nextListedDeadline())
		at = earlier(at, recordExpiry(seen).At) // native clients give fields an expiry without a listing
	}
	if ttl := w.Env.DefaultTTL; at == 0 && ttl != 0 { // a compaction may apply it at any time
		at = millisOf(w.Env.NowEpoch) + 1000*int64(ttl)
	}
	w.soonestExpire = seen
	return at
}

// nextListedDeadline returns the earliest future deadline of a field, or 0.
func (k Hash) nextListedDeadline() (at int64) {
	if k.soonest == 0 {
		return 0
	}
	upper := startingWith(k.raw([]byte(markDeadline))).upper
	k.w.each(k.deadlineRecord(max(k.soonest, k.w.Env.NowEpoch+1), nil), upper, false, func(_ []byte, v engine.Value) bool {
		deadline := decodeMillis(v.User)
		if at != 0 && secondOf(deadline) > secondOf(at) {
			return false // the listings are ordered by their seconds only
		}
		if deadline > k.w.Now() {
			at = earlier(at, deadline)
		}
		return true
	})
	return at
}

// ExpiryOfRecord returns the deadline, in Unix milliseconds, that a record shows for its key or
// field, or 0 if it shows none.
func ExpiryOfRecord(role Role, v engine.Value) int64 {
	switch role {
	case RoleString, RoleElement:
	case RoleExact:
		return decodeMillis(v.User)
	case RoleHead:
		if h := parseHead(v.User); h.extended {
			return h.expiresAt
		}
	default:
		return 0
	}
	return recordExpiry(v.Expire).At
}
