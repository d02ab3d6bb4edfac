package keycache

// Reading describes the read that counts keys.
type Reading struct {
	Now int64 // Unix milliseconds
	// PartitionVersion selects the keys that belong to the partition; a split changes it.
	PartitionVersion int32
}

// state identifies the keys of a partition, apart from their expiry.
type state struct {
	records          uint64
	partitionVersion int32
}

// Count is the number of keys in a range.
type Count struct {
	Keys int64
	Next []byte // the position after the range; nil: the end of the partition
	// Until is the time at which a counted key may expire, in Unix milliseconds; 0: never.
	Until int64

	at int64
}

func (n *Count) holdsAt(now int64) bool { return n.at <= now && (n.Until == 0 || now < n.Until) }

func (c Cache) steady() bool { return c.shared != nil && !c.unfinished }

// Step returns the count of the range that starts at a position, if it is still exact.
func (c Cache) Step(r Reading, from []byte) (n Count, ok bool) {
	if !c.steady() {
		return n, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	n, ok = c.steps[string(from)]
	return n, ok && c.state == state{c.records, r.PartitionVersion} && n.holdsAt(r.Now)
}

// maxSteps bounds the memory of the steps. It suffices for about 100 million keys in a partition.
const maxSteps = 10_000

// PutStep remembers the count of the range that starts at a position.
func (c Cache) PutStep(r Reading, from []byte, n Count) {
	if !c.steady() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.records < c.state.records {
		return
	}
	if s := (state{c.records, r.PartitionVersion}); s != c.state || c.steps == nil {
		c.state, c.steps = s, map[string]Count{}
	}
	if _, known := c.steps[string(from)]; known || len(c.steps) < maxSteps {
		n.at = r.Now
		c.steps[string(from)] = n
	}
}
