package consensus

import (
	"testing"

	"pegasus/netcore/proto"
)

// grant gives a node the configuration that it has asked for, and returns Effects.FailedOver.
func (c *trio) grant(i int, asks []Ask) proto.NodeID {
	c.t.Helper()
	if len(asks) != 1 {
		c.t.Fatalf("asks %+v, want one", asks)
	}
	var out Effects
	c.nodes[i].Step(&Event{Kind: EventConfigure, Config: asks[0].Config, Now: c.now}, &out)
	return out.FailedOver
}

func TestRemovalOfDeadSecondaryIsReportedAsFailover(t *testing.T) {
	c := settled(t)
	c.leases[0].Died(trioNode(2), c.now)
	c.now += ms
	c.talk(0, 1)
	if got := c.grant(0, c.tick(0)); got != trioNode(2) {
		t.Errorf("FailedOver is %v, want the dead secondary", got)
	}
}

func TestRequestedRemovalIsNoFailover(t *testing.T) {
	c := settled(t)
	var out Effects
	c.nodes[0].Step(&Event{Kind: EventRemove, Node: trioNode(2), Now: c.now}, &out)
	if got := c.grant(0, out.Asks); !got.IsZero() {
		t.Errorf("FailedOver is %v, want none", got)
	}
}
