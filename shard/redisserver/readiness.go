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

// loading returns the field of INFO that is 1 while the server starts. ioredis holds its commands
// back until it is 0, whereas it would pass a LOADING reply on to the application.
func (s *Server) loading() int {
	if s.Readiness != nil && s.Readiness() == readiness.Joining {
		return 1
	}
	return 0
}

// Age returns how long the connection has been open.
func (c *Conn) Age() time.Duration { return time.Since(processStart) - c.shown.state.opened }
