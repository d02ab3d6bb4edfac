package filterpass

import (
	"encoding/binary"
	"time"
)

// state is the user data of engine.PassStateKey: two times of 8 bytes each, and the cursor.
type state struct {
	served int64  // when the last complete pass began, in Unix milliseconds
	began  int64  // likewise for the pass that is running
	cursor []byte // the raw key at which that pass continues; empty: there is none
}

const stateHeaderLen = 16

// decodeState returns the zero state for an absent record.
func decodeState(b []byte) state {
	if len(b) < stateHeaderLen {
		return state{}
	}
	return state{int64(binary.BigEndian.Uint64(b)), int64(binary.BigEndian.Uint64(b[8:])), b[stateHeaderLen:]}
}

func (s state) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(s.served))
	return append(binary.BigEndian.AppendUint64(b, uint64(s.began)), s.cursor...)
}

func (s *state) running() bool { return len(s.cursor) > 0 }

// begin starts a pass at the first raw key.
func (s *state) begin(now int64) { s.began, s.cursor = now, []byte{0, 0} }

// advancedTo returns the state after a step. A nil cursor ends the pass.
func (s state) advancedTo(cursor []byte) state {
	s.cursor = cursor
	if cursor == nil {
		s.served = s.began
	}
	return s
}

// futureSlack exceeds the differences between the confirmed times of two servers.
const futureSlack = time.Minute

// forgetFuture discards a time from before the cluster time went back, which would make all
// requests until then count as served.
func (s *state) forgetFuture(now int64) {
	if s.served > now+futureSlack.Milliseconds() {
		s.served = 0
	}
}
