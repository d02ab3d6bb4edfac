package state

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"pegasus/netcore/health/redact"
	"pegasus/netcore/proto"
)

// Notes are the log of events that people read. They are part of the replicated state: what a command did is put into words
// where it is applied, by every meta alike, so a new leader tells the same story under the same numbers as the old one. What
// only a leader sees (a node fell silent, the guardian asked for something) it has stored in the journal, see Observed.

// Note is something that happened.
type Note struct {
	Seq  int64  `thrift:"1"` // from 1, without gaps
	At   int64  `thrift:"2"` // unix milliseconds, by the clock of the leader of that time
	Kind string `thrift:"3"` // "meta", "node", "table", "partition", "guardian", "job", "config", "access", KindInternal
	Text string `thrift:"4"`
	// FailedOver is the ID of the table if the note is about the failover of a partition, else 0.
	FailedOver int32 `thrift:"5,opt"`
}

// Limits of notes: how many are kept, and bytes of a text.
const (
	notesKept   = 1024
	maxNoteText = 512
)

// note appends a note and forgets the oldest one when there are too many.
func (s *State) note(at int64, kind, text string) {
	if strings.Contains(text, "://") { // settings and the errors of providers may have credentials
		text = redact.URLs(text)
	}
	if text = proto.Printable(text); len(text) > maxNoteText {
		text = strings.ToValidUTF8(text[:maxNoteText], "") + " ..."
	}
	s.lastNote++
	n := Note{Seq: s.lastNote, At: at, Kind: kind, Text: text}
	if len(s.notes) < notesKept {
		s.notes = append(s.notes, n)
		return
	}
	s.notes[(s.lastNote-1)%notesKept] = n
}

// allNotes returns what is kept, the oldest first.
func (s *State) allNotes() []Note {
	if len(s.notes) < notesKept {
		return s.notes
	}
	at := s.lastNote % notesKept
	return slices.Concat(s.notes[at:], s.notes[:at])
}

// setNotes takes over what allNotes gave.
func (s *State) setNotes(list []Note) error {
	if len(list) > notesKept {
		return fmt.Errorf("state: snapshot: %d notes", len(list))
	}
	for i := range list {
		if list[i].Seq < 1 || i > 0 && list[i].Seq != list[i-1].Seq+1 {
			return fmt.Errorf("state: snapshot: note %d out of order", list[i].Seq)
		}
	}
	s.notes, s.lastNote = nil, 0
	if len(list) == 0 {
		return nil
	}
	s.lastNote = list[len(list)-1].Seq
	if len(list) < notesKept && list[0].Seq != 1 {
		return fmt.Errorf("state: snapshot: notes begin with %d", list[0].Seq)
	}
	s.notes = make([]Note, len(list))
	for _, n := range list {
		s.notes[(n.Seq-1)%notesKept] = n
	}
	return nil
}

// Notes returns the notes behind seq that are kept, the oldest first, and the number of the newest.
// A seq that was never given is taken for 0.
func (s *State) Notes(seq int64) (list []Note, last int64) {
	if seq > s.lastNote || seq < 0 {
		seq = 0
	}
	from := max(seq, s.lastNote-min(s.lastNote, notesKept))
	list = make([]Note, 0, s.lastNote-from)
	for q := from; q < s.lastNote; q++ {
		list = append(list, s.notes[q%notesKept])
	}
	return list, s.lastNote
}

// ApplyAt carries out a command as Apply does and notes what it did. at is when it was proposed, in
// unix milliseconds.
func (s *State) ApplyAt(at int64, c *Command, d *Delta) Result {
	revision := s.revision
	res := s.Apply(c, d)
	if b, ok := c.Body.(*ExpireApps); ok {
		for _, n := range b.Notes {
			s.note(n.At, n.Kind, n.Text)
		}
	}
	if s.revision == revision {
		return res // it was refused, or repeated what was so already
	}
	if kind, text := c.Body.tell(s, d); text != "" {
		s.note(at, kind, text)
		if b, ok := c.Body.(*Reconfigure); ok && s.failedOver(&d.Parts[0]) {
			s.notes[(s.lastNote-1)%notesKept].FailedOver = b.Update.Config.GPID.App
		}
	}
	for _, id := range d.Jobs {
		if j := s.Job(id); j != nil {
			s.note(at, "job", s.tellJob(j))
		}
	}
	return res
}

// appName is how people know a table: its name, or its id when it is forgotten.
func (s *State) appName(id int32) string {
	if a := s.App(id); a != nil {
		return a.Info.AppName
	}
	return strconv.Itoa(int(id))
}

// NodeName is how people know a node: its address, or its id when it has none.
func (s *State) NodeName(id proto.NodeID) string {
	switch n := s.Node(id); {
	case id.IsZero():
		return "nobody"
	case n == nil || !n.Address.IsValid():
		return id.String()
	default:
		return n.Address.String()
	}
}

// PartitionName names a partition by table and index.
func (s *State) PartitionName(g proto.GPID) string {
	return fmt.Sprintf("%s/%d", s.appName(g.App), g.Part)
}
