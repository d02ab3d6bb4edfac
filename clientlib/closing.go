package clientlib

import (
	"fmt"
	"time"
)

// errStopping ends a connection on which the server has sent a proto.ClosingNotice.
var errStopping = fmt.Errorf("%w: the server is stopping", ErrSessionReset)

// lastReadTimeout bounds the reading of a connection on which only writes fail.
const lastReadTimeout = time.Second

// writeFailed leaves the end of the connection to the reader, because replies and a closing notice
// may have arrived before the reset. The caller keeps c.writing set, so nothing more is written.
func (c *conn) writeFailed() {
	c.mu.Lock()
	c.broken = true
	c.mu.Unlock()
	if c.nc.SetReadDeadline(time.Now().Add(lastReadTimeout)) != nil {
		c.fail(ErrSessionReset)
	}
}
