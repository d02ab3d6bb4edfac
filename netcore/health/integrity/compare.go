package integrity

import (
	"bytes"
	"errors"
	"slices"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Reasons why digests cannot be compared. A new attempt may succeed.
var (
	errMalformed = errors.New("a member sent a malformed digest")
	errDecree    = errors.New("the members took their snapshots at different decrees")
	errSettings  = errors.New("the members have different table settings")
	errClock     = errors.New("the clock of a member is ahead of the time of the comparison")
)

// Verdict is the outcome of a comparison.
type Verdict struct {
	// Differing lists the buckets in which any two members disagree. Each holds at least one key
	// that differs.
	Differing []int
	// Minority lists the members, by index, that disagree with more than half of all members. It is
	// empty if they all agree, and also if there is no majority.
	Minority []int
}

// Equal reports whether all members agree.
func (v Verdict) Equal() bool { return len(v.Differing) == 0 }

// Compare compares the digests of all members of a partition, which were computed for the unix time
// at. A member whose clock was later may have compacted away records that the others still count.
func Compare(digests []proto.ContentDigest, at int64) (Verdict, error) {
	for i := range digests {
		switch d := &digests[i]; {
		case len(d.Buckets) != 8*buckets:
			return Verdict{}, errMalformed
		case d.Decree != digests[0].Decree && !plantedbug.Is(CompareAnyDecree):
			return Verdict{}, errDecree
		case d.Settings != digests[0].Settings:
			return Verdict{}, errSettings
		case d.Clock > at && !plantedbug.Is(IgnoreClocks):
			return Verdict{}, errClock
		}
	}
	var v Verdict
	for b := range buckets {
		for i := 1; i < len(digests); i++ {
			if !bytes.Equal(digests[i].Buckets[8*b:8*b+8], digests[0].Buckets[8*b:8*b+8]) {
				v.Differing = append(v.Differing, b)
				break
			}
		}
	}
	for i := range digests {
		var others []int
		for j := range digests {
			if !bytes.Equal(digests[i].Buckets, digests[j].Buckets) {
				others = append(others, j)
			}
		}
		if 2*len(others) < len(digests) || plantedbug.Is(TrustPrimary) || plantedbug.Is(AcceptTie) && 2*len(others) == len(digests) {
			v.Minority = others
			break
		}
	}
	return v, nil
}

// DifferingKeys returns the sorted names of the keys on which filtered digests disagree. It reports
// false if a digest has too many records to list them.
func DifferingKeys(digests []proto.ContentDigest) ([]string, bool) {
	type version struct{ keyHash, sum int64 }
	holders := map[version]int{}
	for i := range digests {
		if int64(len(digests[i].Entries)) != digests[i].Records {
			return nil, false
		}
		for _, e := range digests[i].Entries {
			holders[version{e.KeyHash, e.Sum}]++
		}
	}
	var names []string
	for i := range digests {
		for _, e := range digests[i].Entries {
			if holders[version{e.KeyHash, e.Sum}] < len(digests) {
				names = append(names, e.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), true
}
