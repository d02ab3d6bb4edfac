package keycache

// Estimate is the approximate number of keys in a partition. It comes from passes over the keys,
// which may take several requests and ignore the writes meanwhile.
type Estimate struct {
	Keys int64
	// Counted is the result of the latest complete pass.
	Counted int64
	// Pass is the latest pass. It is unfinished if it has a next position.
	Pass Count
	// Rest is the pause in milliseconds before the pass continues, or expired keys start another.
	Rest int64
	// Credit is the work that the pass may do before it rests.
	Credit int

	state state // at the start of the pass
}

const (
	// A pass starts after writes of one record for every staleShare keys. A record creates or
	// deletes at most one key, so the estimate is off by at most a fifth until then.
	staleShare = 6
	// expiringMillis is the least lifetime of an estimate once its keys have begun to expire.
	expiringMillis = 10_000
	// renewalMillis is the time after which a renewal counts as abandoned.
	renewalMillis = 10_000
)

// Estimate returns the latest estimate. If it is due, the caller continues its pass and calls
// PutEstimate. An estimate of at most exactUpTo keys is due after any change.
func (c Cache) Estimate(r Reading, exactUpTo int64) (e Estimate, due bool) {
	fresh := Estimate{state: state{c.records, r.PartitionVersion}}
	if c.shared == nil {
		return fresh, true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	e = c.estimate
	changed, age, unexpired := int64(c.records-e.state.records), r.Now-e.Pass.at, e.Pass.holdsAt(r.Now)
	switch {
	case e.Pass.at == 0 || e.state.partitionVersion != r.PartitionVersion:
		return fresh, true
	case e.Keys <= exactUpTo && e.Pass.Next == nil:
		due = changed > 0 || !unexpired
	case r.Now < c.renewing:
		return e, false
	case e.Pass.Next != nil:
		return e, e.Credit > 0 || age < 0 || age >= e.Rest
	default:
		due = changed > e.Keys/staleShare || !unexpired && (age < 0 || age >= max(e.Rest, expiringMillis))
	}
	if due {
		e.Pass, e.Credit, e.state = Count{}, 0, fresh.state
	}
	return e, due
}

// BeginRenewal reports whether the caller may renew the estimate. Other requests must not repeat
// that work, because many clients ask at once when an application starts.
func (c Cache) BeginRenewal(r Reading) bool {
	if c.shared == nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Now < c.renewing {
		return false
	}
	c.renewing = r.Now + renewalMillis
	return true
}

// PutEstimate ends a renewal.
func (c Cache) PutEstimate(r Reading, e Estimate) {
	if c.shared == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	e.Pass.at = r.Now
	c.estimate, c.renewing = e, 0
}
