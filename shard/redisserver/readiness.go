package redisserver

import (
	"time"

	"pegasus/shard/internal/observability/readiness"
)

// readinessState returns the readiness of the server.
func (s *Server) readinessState() readiness.State {
	if s.Readiness == nil {
		return readiness.Ready
	}
	return s.Readiness()
}

// notReadyError returns the error with which PING reports that the server is not ready, or "".
// Health checks expect MASTERDOWN. Applications get LOADING, because Celery's workers send PING
// when they reconnect and exit on MASTERDOWN. redis-py ignores the error of a PING before CLIENT
// SETINFO.
func (c *Conn) notReadyError() string {
	switch state := c.server.readinessState(); {
	case state == readiness.Ready:
		return ""
	case state == readiness.Joining:
		return "LOADING " + state.String()
	case c.isApplication:
		return "LOADING MASTERDOWN " + state.String()
	default:
		return "MASTERDOWN " + state.String()
	}
}

// loadingFlag returns the field of INFO that is 1 while the server starts. ioredis holds its
// commands back until it is 0, whereas it would pass a LOADING reply on to the application.
func (s *Server) loadingFlag() int {
	if s.readinessState() == readiness.Joining {
		return 1
	}
	return 0
}

// Age returns how long the connection has been open.
func (c *Conn) Age() time.Duration { return time.Since(processStart) - c.published.state.openedAt }
