package rights

import (
	"strings"
	"testing"

	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

func TestOversizedRequestsAreShownOnlyToReadersOfTheTable(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 1, nodetest.Guarded(t, access.Required))
	c.Table(1, 1, map[string]string{access.AllowedEnv: "reader"})
	book := fixture.ACLSnapshot(t, 5)
	book.Grants = nil
	c.InstallACL(book)
	cmd := &proto.Command{Cmd: "replica.query-oversized"}
	for _, r := range fixture.Roles[1:] {
		reply := enterAs(c, r).Call(proto.CodeCLICall, proto.GPID{}, 0, func(b []byte) []byte { return proto.AppendArgs(b, cmd, 1) })
		if shown := strings.Contains(string(reply.Body), `"count":0`); shown != (r.Admin || r.Name == "reader") {
			t.Errorf("%s: %v, %q", r.Name, reply.Code(), reply.Body)
		}
	}
}
