package redisserver

import (
	"time"

	"pegasus/shard/internal/readiness"
)

// notReady returns the error with which PING reports that the server is not ready, or "". The code
// is always LOADING, because Celery's workers send PING when they reconnect and exit on MASTERDOWN.
func (s *Server) notReady() string {
	if s.Readiness == nil {
		return ""
	}
	switch state := s.Readiness(); state {
	case readiness.Ready:
		return ""
	case readiness.Joining:
		return "LOADING " + state.String()
	default:
		return "LOADING MASTERDOWN " + state.String()
	}
}

// Age returns how long the connection has been open.
func (c *Conn) Age() time.Duration { return time.Since(processStart) - c.shown.state.opened }
