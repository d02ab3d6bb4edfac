package redisserver

import (
	"testing"

	"pegasus/netcore/proto"
)

// denyingHost refuses the Redis writes of one key.
type denyingHost struct {
	*tableHost
	key string
}

func (h denyingHost) Send(c *Call, g proto.GPID, to string) {
	if c.Code == proto.CodeRedisWrite && c.Hash == proto.KeyHash([]byte(h.key)) {
		h.answer(&event{call: *c}, proto.ErrACLDeny, nil)
	} else {
		h.tableHost.Send(c, g, to)
	}
}

func TestWriteOfSeveralPointsReportsAPartialEffect(t *testing.T) {
	t.Parallel()
	const partly = "^-ERR the command was executed for some of its keys only: another key got NOPERM"
	h := newTableHost(t)
	h.conn = New(h.conn.server, denyingHost{h, "b"}, 1, 1)
	h.expect([][2]string{
		{"select 2;geoadd g 10 20 b", "^-NOPERM"},
		{"geoadd g 10 20 a 11 21 b", partly},
		{"exists a", "^:1$"},
		{"del a b", partly},
		{"exists a", "^:0$"},
	})
}
