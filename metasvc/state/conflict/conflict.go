// Package conflict says which long operations on one table may overlap. Package state enforces the
// verdicts, and the manual's table and the test of all pairs are generated from them.
//
// It does not know which operations are running. Journals are replayed with these verdicts, so a
// change that refuses or delays a command needs a gate in package clusterversion.
package conflict

// Operation is a long operation on a table. A rename and a drop take one journal command.
type Operation int

// The operations. A running Restore fills the table, and a new one reads a backup of it.
const (
	Backup Operation = iota
	Archive
	Restore
	Split
	Merge
	LayoutChange
	Duplication
	BulkLoad
	Rename
	Drop

	// Count is the number of operations, for ranging over them.
	Count
)

var names = [Count]string{"backup", "archive", "restore", "split", "merge", "layout change", "duplication", "bulk load", "rename", "drop"}

func (o Operation) String() string { return names[o] }

// Replaces reports whether the operation exchanges the table for a copy.
func (o Operation) Replaces() bool { return o == Merge || o == LayoutChange }

// Verdict is the outcome of starting an operation while another one runs.
type Verdict int

const (
	// Together means that the new operation proceeds.
	Together Verdict = iota
	// Waits means that the new operation is accepted, and finishes after the running one.
	Waits
	// Refused means that the new operation fails and changes nothing.
	Refused
	// Ends means that the new operation proceeds, and the running one stops or fails.
	Ends
)

func (v Verdict) String() string { return [...]string{"together", "waits", "refused", "ends it"}[v] }

// Between returns the verdict on next while running is in progress on the same table.
func Between(running, next Operation) Verdict { return verdicts[running][next] }

// verdicts has a row for each running operation. Pairs that are not listed run together.
var verdicts = [Count][Count]Verdict{
	// A backup has a fixed set of partitions, and the exchange of a merge drops them.
	Backup:  {Backup: Refused, Split: Refused, Merge: Waits, LayoutChange: Waits, Drop: Ends},
	Archive: {Drop: Ends},
	// A partition has no primary until it is restored. It then starts its archive and duplications.
	Restore: {Backup: Waits, Split: Refused, Merge: Waits, LayoutChange: Waits, BulkLoad: Waits, Drop: Ends},
	// The files of a backup or a bulk load are for one partition count.
	Split:        {Backup: Waits, Split: Refused, Merge: Waits, LayoutChange: Waits, BulkLoad: Refused, Drop: Refused},
	Merge:        duringReplacement,
	LayoutChange: duringReplacement,
	// The progress of a duplication is a position in the logs of the original table.
	Duplication: {Merge: Refused, LayoutChange: Refused, Drop: Ends},
	BulkLoad:    {Split: Refused, Merge: Refused, LayoutChange: Refused, BulkLoad: Refused, Drop: Ends},
	// A dropped table is left only in its backups.
	Drop: {
		Backup: Refused, Archive: Refused, Split: Refused, Merge: Refused, LayoutChange: Refused,
		Duplication: Refused, BulkLoad: Refused, Rename: Refused, Drop: Refused,
	},
}

// duringReplacement refuses only another replacement, because the copy of a killed shell looks like
// that of a running one until the next replacement removes it.
var duringReplacement = [Count]Verdict{Merge: Refused, LayoutChange: Refused, Duplication: Ends, Rename: Ends, Drop: Ends}
