package engine

import "slices"

// From cluster version 7 on compactions apply neither the default TTL nor the rules, because each
// replica compacts at its own time. The primary applies them in a pass over its records, and
// replicates the results in steps. The records of a step lie between the two following keys, which
// are too short to be the raw keys of clients.
const (
	// PassStepKey is deleted before the records of a step.
	PassStepKey = "\x01"
	// PassStateKey is written after them, with the progress of the pass.
	PassStateKey = "\x00"
)

// IsPassKey reports whether a key is PassStepKey or PassStateKey.
func IsPassKey(key []byte) bool { return string(key) == PassStepKey || string(key) == PassStateKey }

// PassVerdict is the rule by which a pass treats a record of layout DataV1. It is Filter and
// Sparing, except that it leaves expired records to compactions, and that only a deletion applies
// to a record that expires Forever. find is as for Sparing, and is called only before a change.
func (o TableOptions) PassVerdict(now uint32, key, value []byte, find func(key []byte) []byte) (verdict FilterVerdict, expire uint32) {
	var v Value
	if _, _, ok := SplitKey(key); !ok || !v.ParseV1(DataV1, value) || Expired(v.Expire, now) || o.stale(key) {
		return Keep, 0
	}
	if v.Expire != Forever {
		verdict, expire = Filter(o, DataV1, now, key, value)
	} else if o.Rules.deletesPermanent(now, key) {
		verdict = Drop
	}
	if verdict == Keep || verdict == SetExpires && expire == v.Expire || IsRedisUpkeep(key) || inRedisCollection(key, find) {
		return Keep, 0
	}
	return verdict, expire
}

// deletesPermanent reports whether an operation deletes a record that has no expiry and gets none.
func (r *Rules) deletesPermanent(now uint32, key []byte) bool {
	hashKey, sortKey, _ := SplitKey(key)
	return r != nil && slices.ContainsFunc(r.Operations, func(o Operation) bool {
		return o.Op == RuleDelete && o.matches(now, 0, hashKey, sortKey)
	})
}
