package proto

import (
	"fmt"
	"time"
)

// LogDamage describes a replica whose store opens but whose log has lost records. With an
// operator's consent it can continue from its last sound record. Times are in Unix microseconds,
// and 0 if unknown.
type LogDamage struct {
	// Cause names the log and the damage.
	Cause string `thrift:"1" json:"cause"`
	// Ballot is the highest ballot that the replica has known.
	Ballot Ballot `thrift:"2" json:"ballot"`
	// Kept is the last sound decree.
	Kept     Decree `thrift:"3" json:"kept"`
	KeptTime int64  `thrift:"4" json:"kept_us"`
	// Last is the highest decree of which the log has a trace. If it is not above Kept, the extent
	// of the loss is unknown.
	Last     Decree `thrift:"5" json:"last"`
	LastTime int64  `thrift:"6" json:"last_us"`
	// Copy is the directory on the server in which the last resort leaves the log's later records.
	Copy string `thrift:"7" json:"copy"`
}

// Keeps describes the writes that the last resort keeps.
func (d *LogDamage) Keeps() string {
	return fmt.Sprintf("decrees up to %d%s", d.Kept, writtenUntil(d.KeptTime))
}

// Loses describes the writes that the last resort loses.
func (d *LogDamage) Loses() string {
	switch {
	case d.Last <= d.Kept:
		return "all later writes, whose number is unknown"
	case d.Last == d.Kept+1:
		return fmt.Sprintf("decree %d%s", d.Last, writtenUntil(d.LastTime))
	}
	return fmt.Sprintf("decrees %d to %d%s", d.Kept+1, d.Last, writtenUntil(d.LastTime))
}

// Outcome describes both, as the predicate of a sentence.
func (d *LogDamage) Outcome() string { return "keeps " + d.Keeps() + " and loses " + d.Loses() }

func writtenUntil(micros int64) string {
	if micros == 0 {
		return ""
	}
	return " (written until " + time.UnixMicro(micros).UTC().Format("2006-01-02T15:04:05.000Z") + ")"
}
