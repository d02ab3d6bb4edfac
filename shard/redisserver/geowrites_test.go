package redisserver

import (
	"testing"

	"pegasus/netcore/proto"
)

// failingHost answers the Redis writes of one key with an error code, or else with a result.
type failingHost struct {
	*tableHost
	key    string
	code   proto.ErrCode
	result []byte
}

func (h failingHost) Send(c *Call, g proto.GPID, to string) {
	if c.Code == proto.CodeRedisWrite && c.Hash == proto.KeyHash([]byte(h.key)) {
		h.answer(&event{call: *c}, h.code, h.result)
	} else {
		h.tableHost.Send(c, g, to)
	}
}

func TestWriteOfSeveralPointsReportsAPartialEffect(t *testing.T) {
	t.Parallel()
	const partly = "^-ERR the command was executed for some of its keys only: another key got "
	for failure, h := range map[string]failingHost{
		"NOPERM":     {key: "b", code: proto.ErrACLDeny},
		"ERR failed": {key: "b", result: valueResult([]byte("-ERR failed\r\n"))},
	} {
		h.tableHost = newTableHost(t)
		h.conn = New(h.conn.server, h, 1, 1)
		h.expect([][2]string{
			{"select 2;geoadd g 10 20 b", "^-" + failure},
			{"del b b", "^-" + failure},
			{"geoadd g 10 20 a 11 21 b", partly + failure},
			{"exists a", "^:1$"},
			{"del a b", partly + failure},
			{"exists a", "^:0$"},
		})
	}
}
