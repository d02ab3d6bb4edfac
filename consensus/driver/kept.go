package driver

import (
	"fmt"
	"slices"

	"pegasus/consensus"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Join merges the records that were saved beside a store (kept) with the replica's records in the
// log. The tail that it returns follows the last decree of the store, and may be the log slice
// itself.
//
// The log can hold some of the saved records, if the process died before the log had forgotten the
// replica or while they were being appended again. It can also hold records of a failed write that
// reached the disk anyway; these replace the saved records from their decree on. Records after
// logged must be appended to the log again.
func Join(stored proto.Decree, kept, log []consensus.Mutation) (tail []consensus.Mutation, logged proto.Decree, err error) {
	first, ballot := proto.Decree(0), proto.Ballot(0)
	if n := len(log); n > 0 {
		first, logged, ballot = log[0].Decree, log[n-1].Decree, log[n-1].Ballot
	}
	var behind []consensus.Mutation
	for _, m := range kept {
		switch {
		case m.Decree <= stored:
		case first == 0 || m.Decree < first:
			tail = append(tail, m)
		case m.Decree > logged && m.Ballot >= ballot:
			behind = append(behind, m)
		}
	}
	if len(tail)+len(behind) == 0 {
		tail = log
	} else {
		tail = slices.Concat(tail, log, behind)
	}
	for i := range tail {
		if want := stored + 1 + proto.Decree(i); tail[i].Decree != want {
			return tail, logged, fmt.Errorf("decree %d is neither in the store nor beside it nor in the log", want)
		}
		if i > 0 && tail[i].Ballot < tail[i-1].Ballot {
			return tail, logged, fmt.Errorf("decree %d has ballot %d after %d: the log belongs to another replica", tail[i].Decree, tail[i].Ballot, tail[i-1].Ballot)
		}
	}
	return tail, logged, nil
}

// CheckHistory returns an error unless a tail continues the history of the store, which has the
// checksum stored. They differ if only one of their disks was restored from a snapshot.
func CheckHistory(stored proto.HistoryChecksum, tail []consensus.Mutation) error {
	for i := range tail {
		if !tail[i].Follows(stored) && !plantedbug.Is(consensus.ReplayOtherHistory) {
			return fmt.Errorf("decree %d in the log does not continue the history with checksum %v: the log belongs to another replica", tail[i].Decree, stored)
		}
		stored = tail[i].Checksum
	}
	return nil
}

// Decided returns how many records at the start of a tail are known to be committed, from the
// commit points that its records carry.
func Decided(tail []consensus.Mutation) (n int) {
	point := proto.Decree(0)
	for i := range tail {
		point = max(point, tail[i].Committed)
	}
	for n < len(tail) && tail[n].Decree <= point {
		n++
	}
	return n
}
