package proto

import (
	"fmt"
	"strconv"
	"strings"
)

// These settings connect the archives of a table and of the copy that replaced it. Only archived
// tables get them.
const (
	// EnvSuccessor is a Successor, on the replaced table.
	EnvSuccessor = EnvReplacement + "successor"
	// EnvPredecessors lists the IDs of the tables that a table has replaced, directly or not.
	EnvPredecessors = EnvReplacement + "predecessors"
)

// Successor is the copy that replaced a table.
type Successor struct {
	ID int32
	// At is a time at which both tables had the same records and refused clients, in Unix
	// microseconds.
	At int64
}

// String returns the value of EnvSuccessor.
func (s Successor) String() string { return fmt.Sprintf("%d@%d", s.ID, s.At) }

// SuccessorOf returns the successor in the settings of a table, or the zero value.
func SuccessorOf(envs map[string]string) (s Successor) {
	if text := envs[EnvSuccessor]; text != "" {
		if _, err := fmt.Sscanf(text, "%d@%d", &s.ID, &s.At); err != nil {
			return Successor{}
		}
	}
	return s
}

// PredecessorsOf returns the predecessors in the settings of a table, newest first.
func PredecessorsOf(envs map[string]string) (ids []int32) {
	for _, word := range strings.Fields(envs[EnvPredecessors]) {
		if id, err := strconv.ParseInt(word, 10, 32); err == nil {
			ids = append(ids, int32(id))
		}
	}
	return ids
}
