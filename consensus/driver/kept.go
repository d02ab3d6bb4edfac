package driver

import (
	"fmt"
	"slices"

	"pegasus/consensus"
	"pegasus/netcore/proto"
)

// Join puts what was kept beside a store around what a log still has of the replica, both behind
// the last decree of the store. The log can have a part of it, when the process died before it had
// forgotten the replica or while it was given the records back. It can also have records of a write
// that failed and reached the disk all the same, which replace those that were kept and all behind
// them. Those behind logged are to be given to it again. The tail may be log itself.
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
			return tail, logged, fmt.Errorf("decree %d has ballot %d after %d: the log is of another replica", tail[i].Decree, tail[i].Ballot, tail[i-1].Ballot)
		}
	}
	return tail, logged, nil
}

// Decided is how many of the first records of a tail are known to be committed, because a later one
// says so.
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
