package keystore

import (
	"pegasus/engine"
	"pegasus/engine/rrdb"
)

// LiveUntil returns the first instant, in Unix milliseconds, at which a key, field or record that
// the evaluation has found alive may have expired, or 0 if there is none. The results must take
// effect before any client sees that expiry.
//
// It is later than Now, and up to a second early for a deadline that is at least a second away.
// Deadlines that the evaluation has set itself do not count.
func (s *Stored) LiveUntil() int64 { return s.liveUntil }

// RelyUntil lowers LiveUntil to a deadline, of which 0 means never.
func (s *Stored) RelyUntil(at int64) { s.liveUntil = earlier(s.liveUntil, at) }

func (s *Stored) relyOnHeader(env *rrdb.Env, expire uint32) {
	s.RelyUntil(headerLiveUntil(env, expire))
}

// headerLiveUntil is LiveUntil for an expiry that is rounded up to a second. In that last second
// the evaluation reads the exact deadline, if there is one.
func headerLiveUntil(env *rrdb.Env, expire uint32) int64 {
	switch {
	case expire <= env.NowEpoch, expire == forever:
		return 0
	case expire == env.NowEpoch+1:
		return millisOf(expire)
	}
	return millisOf(expire-1) + 1
}

// relyOnDeadline is RelyUntil for the exact deadline in a record.
func (w *Tx) relyOnDeadline(raw []byte, at int64) {
	if at > w.Now() && w.find(raw) == nil {
		w.RelyUntil(at)
	}
}

// relyOnHead notes the deadlines in the extended head of a live key. A hash may end with its
// first field.
func (k *Key) relyOnHead(raw []byte) {
	if w := k.w; (k.expiresAt != 0 || k.soonest != 0 || k.oldExpire != 0) && w.find(raw) == nil {
		w.RelyUntil(k.expiresAt)
		w.relyOnHeader(w.Env, k.soonest)
		w.relyOnHeader(w.Env, k.oldExpire)
	}
}

// RecordLiveUntil is LiveUntil for an operation that reads one stored value without a Tx. The value
// is empty if the record is absent.
func RecordLiveUntil(env *rrdb.Env, stored []byte) int64 {
	var v engine.Value
	if len(stored) > 0 && !v.ParseV1(env.DataVersion, stored) {
		v, _ = engine.ParseValue(env.DataVersion, stored) // the operation reports a malformed one
	}
	return headerLiveUntil(env, v.Expire)
}
