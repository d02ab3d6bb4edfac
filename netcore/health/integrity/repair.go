package integrity

import (
	"slices"

	"pegasus/netcore/plantedbug"
)

// Copy is the state of one member of a partition.
type Copy struct {
	// Available means that the server is alive and the replica has not failed.
	Available bool
	// Damaged means that the replica has corrupt files or was outvoted in a comparison.
	Damaged bool
	// Verified means that all its files passed their checksums under the current configuration.
	Verified bool
}

// Group is the state of a partition.
type Group struct {
	Copies      []Copy // the primary first
	Wanted      int    // replica count of the table
	MinWritable int    // members needed to commit a write
}

// Step is the kind of an Action.
type Step uint8

// The steps.
const (
	None       Step = iota // no member is damaged
	Wait                   // for members to return or to be added
	HandOver               // make the member the primary
	Verify                 // verify the files of the member
	Quarantine             // take the member out of service, so that it is rebuilt from the primary
	Lost                   // every member is damaged, and all of them stay in service
)

// Action is the next step of a repair, and the index of the member that it concerns.
type Action struct {
	Step   Step
	Member int
}

// Repair decides the next step for a group. A damaged member keeps serving its readable records
// until the primary, from which it will be rebuilt, is proven intact. Members are replaced one at a
// time, and not while that would stop writes that waiting could keep going.
func Repair(g Group) Action {
	damaged := slices.IndexFunc(g.Copies, func(c Copy) bool { return c.Damaged })
	intact := slices.IndexFunc(g.Copies, func(c Copy) bool { return !c.Damaged && c.Available })
	switch members := len(g.Copies); {
	case damaged < 0:
		return Action{Step: None}
	case !slices.ContainsFunc(g.Copies, func(c Copy) bool { return !c.Damaged }):
		if plantedbug.Is(ReplaceLastCopy) {
			return Action{Quarantine, damaged}
		}
		return Action{Step: Lost}
	case damaged == 0 && intact > 0 && g.Copies[0].Available:
		return Action{HandOver, intact}
	case slices.ContainsFunc(g.Copies, func(c Copy) bool { return !c.Available }):
		return Action{Step: Wait}
	case members < g.Wanted && members <= g.MinWritable:
		return Action{Step: Wait}
	case !g.Copies[0].Verified && !plantedbug.Is(TrustUnverified):
		return Action{Verify, 0}
	}
	return Action{Quarantine, damaged}
}
