package loop

import (
	"time"

	"golang.org/x/sys/unix"
)

// acknowledgeTimeout bounds the wait for a peer that has vanished or does not read.
const acknowledgeTimeout = time.Second

// CloseAcknowledged is Close that also waits until the peer's system has acknowledged the output.
// Input for a closed socket causes a reset, which discards the output that is still on its way.
func (s *Session) CloseAcknowledged(cause error) {
	s.acknowledgeBy = s.loop.now + int64(acknowledgeTimeout)
	s.Close(cause)
}

// lingers reports whether a closing session still has output to deliver.
func (s *Session) lingers() bool {
	if s.flushed() > 0 {
		return true
	}
	socket, ok := s.socket()
	if !ok || s.loop.now >= s.acknowledgeBy {
		return false
	}
	unacknowledged, err := unix.IoctlGetInt(socket.conn.Fd(), unix.SIOCOUTQ)
	return err == nil && unacknowledged > 0
}
