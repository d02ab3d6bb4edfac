package duplicate

import (
	"context"
	"fmt"
	"sync/atomic"

	"pegasus/clientlib"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// capabilities are those that another cluster has shown in its latest answer.
type capabilities struct {
	compressed atomic.Bool  // it accepts compressed requests
	version    atomic.Int32 // its cluster version; 0: unknown
}

// note takes the answer to a request, whose verdict has been decoded.
func (c *capabilities) note(q *request, answer *proto.DuplicateResponse) {
	c.compressed.Store(answer.TakesPacked)
	switch {
	case q.checked:
		c.version.Store(int32(clusterversion.OrBaseline(q.verdict.Version)))
	case answer.TakesPacked: // a release without verdicts
		c.version.Store(int32(clusterversion.AccessControlAndRedis))
	default: // Apache Pegasus stores any record and interprets none
		c.version.Store(int32(clusterversion.Latest))
	}
}

// checkReceiver refuses to send records that the other cluster would misread. Unless its version
// is known to suffice, an empty request asks for it first.
func (o *outbox) checkReceiver(ctx context.Context, to *clientlib.Table) error {
	if o.receiver.version.Load() >= int32(o.needs) {
		return nil
	}
	for _, t := range o.targets {
		if len(t.requests) == 0 {
			continue
		}
		probe := request{hash: t.requests[0].hash, guard: t.requests[0].guard}
		probe.guard.Key, probe.guard.Expect, probe.guard.Mark = "", 0, 0
		if err := probe.send(ctx, to, o); err != nil {
			return err
		}
		theirs := proto.ClusterVersion(o.receiver.version.Load())
		if err := clusterversion.Require(theirs, o.needs, "the next record"); err != nil {
			return refusal{fmt.Errorf("waiting for an upgrade of the other cluster: %w", err)}
		}
	}
	return nil
}
