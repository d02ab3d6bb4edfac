package redisserver

import (
	"time"

	"pegasus/shard/internal/observability/readiness"
)

// state returns the readiness of the server.
func (s *Server) state() readiness.State {
	if s.Readiness == nil {
		return readiness.Ready
	}
	return s.Readiness()
}

// notReady returns the error with which PING reports that the server is not ready, or "". Health
// checks expect MASTERDOWN. Applications get LOADING, because Celery's workers send PING when they
// reconnect and exit on MASTERDOWN. redis-py ignores the error of a PING before CLIENT SETINFO.
func (c *Conn) notReady() string {
	switch state := c.server.state(); {
	case state == readiness.Ready:
		return ""
	case state == readiness.Joining:
		return "LOADING " + state.String()
	case c.application:
		return "LOADING MASTERDOWN " + state.String()
	default:
		return "MASTERDOWN " + state.String()
	}
}

// loading returns the field of INFO that is 1 while the server starts. ioredis holds its commands
// back until it is 0, whereas it would pass a LOADING reply on to the application.
func (s *Server) loading() int {
	if s.state() == readiness.Joining {
		return 1
	}
	return 0
}

// Age returns how long the connection has been open.
func (c *Conn) Age() time.Duration { return time.Since(processStart) - c.shown.state.opened }
