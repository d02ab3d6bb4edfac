package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// Body is what a command does. A new one has these methods, a row in bodies, and a sample among
// those of the formats.
type Body interface {
	// apply carries it out, judged by the state alone, and records in d what changed.
	apply(s *State, d *Delta) Result
	// tell puts into words what apply did, for the notes; an empty text is none.
	tell(s *State, d *Delta) (kind, text string)
}

// checked is a Body that may have nothing to do: it is refused, or what it wants is so already.
// Then done is true, and apply is not called.
type checked interface {
	check(s *State) (res Result, done bool)
}

// bodies has the commands under their numbers in the journal. These are fixed for ever; new ones
// are appended.
var bodies = [...]Body{
	1:  (*CreateApp)(nil),
	2:  (*DropApp)(nil),
	3:  (*UpdateConfig)(nil),
	4:  (*UpdateAppEnv)(nil),
	5:  (*RegisterNode)(nil),
	6:  (*ExpireApps)(nil),
	7:  (*Reconfigure)(nil),
	8:  (*SetReplicas)(nil),
	9:  (*RecallApp)(nil),
	10: (*RenameApp)(nil),
	11: (*SetIdempotent)(nil),
	12: (*SetOption)(nil),
	13: (*StartJob)(nil),
	14: (*MoveJob)(nil),
	15: (*ReturnNode)(nil),
	16: (*Appoint)(nil),
	17: (*Recover)(nil),
	18: (*StartBackup)(nil),
	19: (*ForgetBackups)(nil),
	20: (*SetPolicy)(nil),
	21: (*RestoreApp)(nil),
	22: (*SetDuplication)(nil),
	23: (*NoteDuplications)(nil),
	24: (*StartSplit)(nil),
	25: (*ControlSplit)(nil),
	26: (*RegisterChild)(nil),
	27: (*SetUser)(nil),
	28: (*RemoveUser)(nil),
	29: (*ChangeGrant)(nil),
	30: (*SetTokens)(nil),
	33: (*SetRanger)(nil),
	34: (*StartLoad)(nil),
	35: (*LeaveLoad)(nil),
	36: (*ReserveTables)(nil),
	37: (*RaiseVersion)(nil),
	38: (*ReplaceApp)(nil),
	39: (*RecordResult)(nil),
	40: (*SetDatabases)(nil),
	41: (*AddAccess)(nil),
	42: (*RemoveNode)(nil),
}

// numberOf is where bodies has the type of b.
func numberOf(b Body) byte {
	n := slices.IndexFunc(bodies[:], func(row Body) bool { return row != nil && reflect.TypeOf(row) == reflect.TypeOf(b) })
	invariant.Assertf(n > 0, "%T has no number in the journal", b)
	return byte(n)
}

// Command is one entry of the journal: {format version, number of the body, origin, seq, body}.
// Origin and Seq name the proposal to the meta that made it and mean nothing to the state. In
// identifiedVersion, the ID of the client's request precedes the body.
type Command struct {
	Origin uint64
	Seq    uint64
	Body   Body
	ID     proto.RequestID
}

const (
	commandVersion    = 1
	identifiedVersion = 2
	commandHeaderLen  = 18
)

// ErrCommandVersion means that the journal was written by a newer program. The meta must not go on: it would leave out a
// change that the others made.
var ErrCommandVersion = errors.New("state: the journal has a command of a newer version")

// AppendCommand appends the encoding of c.
func AppendCommand(dst []byte, c *Command) []byte {
	version := byte(commandVersion)
	if !c.ID.IsZero() {
		version = identifiedVersion
	}
	dst = append(dst, version, numberOf(c.Body))
	dst = binary.BigEndian.AppendUint64(dst, c.Origin)
	dst = binary.BigEndian.AppendUint64(dst, c.Seq)
	return proto.Marshal(c.ID.Append(dst), c.Body)
}

// ParseCommand decodes a journal entry. Any error is fatal for the meta that reads it: entries are written by metas
// only and the journal guards their bytes.
func ParseCommand(b []byte) (Command, error) {
	if len(b) < commandHeaderLen {
		return Command{}, fmt.Errorf("state: command of %d bytes", len(b))
	}
	if b[0] != commandVersion && b[0] != identifiedVersion {
		return Command{}, fmt.Errorf("%w: version %d, supported up to %d", ErrCommandVersion, b[0], identifiedVersion)
	}
	if int(b[1]) >= len(bodies) || bodies[b[1]] == nil {
		return Command{}, fmt.Errorf("%w: kind %d", ErrCommandVersion, b[1])
	}
	c := Command{Origin: binary.BigEndian.Uint64(b[2:]), Seq: binary.BigEndian.Uint64(b[10:])}
	c.Body = reflect.New(reflect.TypeOf(bodies[b[1]]).Elem()).Interface().(Body)
	body := b[commandHeaderLen:]
	if b[0] == identifiedVersion {
		if c.ID, body = proto.CutRequestID(body); c.ID.IsZero() {
			return Command{}, fmt.Errorf("state: command kind %d lacks its request ID", b[1])
		}
	}
	if err := proto.Unmarshal(body, c.Body); err != nil {
		return Command{}, fmt.Errorf("state: command kind %d: %w", b[1], err)
	}
	if raise, ok := c.Body.(*RaiseVersion); ok {
		return c, raise.To.Check("the cluster")
	}
	return c, nil
}
