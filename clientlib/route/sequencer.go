package route

import (
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Sequencer gives IDs to writes, and tracks up to which number all of them have ended. It is not
// safe for concurrent use.
type Sequencer struct {
	client      uint64
	last, acked uint64
	ended       []bool // a ring for the numbers above acked; its length is a power of two
}

// NewSequencer returns the sequencer for a random client ID.
func NewSequencer(client uint64) *Sequencer {
	return &Sequencer{client: max(client, 1), ended: make([]bool, 16)}
}

// Begin returns the ID of a new write at a cluster time in microseconds. End must follow.
func (s *Sequencer) Begin(issued int64) proto.WriteID {
	if s.last-s.acked == uint64(len(s.ended)) {
		old := *s
		s.ended = make([]bool, 2*len(old.ended))
		for seq := s.acked + 1; seq <= s.last; seq++ {
			*s.slot(seq) = *old.slot(seq)
		}
	}
	s.last++
	return proto.WriteID{Client: s.client, Seq: s.last, Issued: max(issued, 1), Acked: s.acked}
}

// End records that a write gets no further attempt.
func (s *Sequencer) End(seq uint64) {
	if seq <= s.acked || seq > s.last {
		return
	}
	*s.slot(seq) = true
	for s.acked < s.last && (*s.slot(s.acked + 1) || s.acked < seq && plantedbug.Is(AckAcrossGap)) {
		s.acked++
		*s.slot(s.acked) = false
	}
}

// Acked returns the value of WriteID.Acked for the next attempt of any write.
func (s *Sequencer) Acked() uint64 { return s.acked }

// Idle reports whether all writes have ended.
func (s *Sequencer) Idle() bool { return s.acked == s.last }

func (s *Sequencer) slot(seq uint64) *bool { return &s.ended[seq&uint64(len(s.ended)-1)] }
