package proto

import (
	"encoding/binary"
	"slices"
)

// Resumption records where a primary began to serve after a restart, or after meta skipped ballots.
// If its disk or the meta state had been rolled back, the partition's history forked there: a
// replica that left the group before Ballot and has committed more than Decree holds writes that
// the group lost.
type Resumption struct {
	Ballot Ballot `json:"ballot"`
	Decree Decree `json:"decree"`
	// Proposed is HistoryChecksum.Ballot at Decree, or 0. A mutation that was proposed under a higher
	// ballot before the resumption is lost to the group too, whatever its decree.
	Proposed Ballot `json:"proposed,omitempty"`
}

// Resumptions rise in both ballot and decree. Methods never change their receiver.
type Resumptions []Resumption

// MaxResumptions is how many a partition remembers; the oldest are dropped.
const MaxResumptions = 16

// The encoded sizes of a resumption, without and with Proposed.
const resumptionLen, longResumptionLen = 16, 24

// With returns the list with one more resumption, and without those that another one implies.
func (rs Resumptions) With(add Resumption) Resumptions {
	implies := func(a, b Resumption) bool { return a.Ballot >= b.Ballot && a.Decree <= b.Decree }
	if slices.ContainsFunc(rs, func(r Resumption) bool { return implies(r, add) }) {
		return rs
	}
	out := slices.DeleteFunc(slices.Clone(rs), func(r Resumption) bool { return implies(add, r) })
	at := 0
	for at < len(out) && out[at].Ballot < add.Ballot {
		at++
	}
	out = slices.Insert(out, at, add)
	return out[max(0, len(out)-MaxResumptions):]
}

// Fork returns the first resumption that left out writes of a replica which last took part under
// the ballot followed and has committed so much.
func (rs Resumptions) Fork(followed Ballot, committed Decree) (Resumption, bool) {
	return rs.Omits(followed, committed, HistoryChecksum{})
}

// Omits is Fork for a mutation whose checksum is known.
func (rs Resumptions) Omits(followed Ballot, d Decree, c HistoryChecksum) (Resumption, bool) {
	for _, r := range rs {
		if followed > 0 && followed < r.Ballot && (d > r.Decree || r.Proposed > 0 && c.Ballot > r.Proposed) {
			return r, true
		}
	}
	return Resumption{}, false
}

// Encode returns ballots and decrees in turn, 8 bytes each, little endian; nil for an empty list.
// If a resumption has Proposed, that follows each decree, and a final byte makes the length odd.
func (rs Resumptions) Encode() (out []byte) {
	long := slices.ContainsFunc(rs, func(r Resumption) bool { return r.Proposed > 0 })
	for _, r := range rs {
		out = binary.LittleEndian.AppendUint64(out, uint64(r.Ballot))
		out = binary.LittleEndian.AppendUint64(out, uint64(r.Decree))
		if long {
			out = binary.LittleEndian.AppendUint64(out, uint64(r.Proposed))
		}
	}
	if long {
		out = append(out, longResumptionLen)
	}
	return out
}

// ParseResumptions is the inverse of Encode. Input of an impossible length is an empty list.
func ParseResumptions(in []byte) (rs Resumptions) {
	size := resumptionLen
	if n := len(in); n%2 == 1 && in[n-1] == longResumptionLen {
		in, size = in[:n-1], longResumptionLen
	}
	if len(in)%size != 0 || len(in) > MaxResumptions*size {
		return nil
	}
	for b := range slices.Chunk(in, size) {
		r := Resumption{Ballot: Ballot(binary.LittleEndian.Uint64(b)), Decree: Decree(binary.LittleEndian.Uint64(b[8:]))}
		if size == longResumptionLen {
			r.Proposed = Ballot(binary.LittleEndian.Uint64(b[16:]))
		}
		rs = rs.With(r)
	}
	return rs
}

// Lineage is what a replica keeps with its ballot to recognize a fork of its partition's history.
type Lineage struct {
	// Followed is the highest ballot under which the replica was a member or a learner. 0 stands for
	// the ballot that it is stored with.
	Followed Ballot      `json:"followed,omitempty"`
	Resumed  Resumptions `json:"resumed,omitempty"`
}
