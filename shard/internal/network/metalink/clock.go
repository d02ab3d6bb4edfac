package metalink

import (
	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
)

// timeExchange carries the server's vote on the time and the leader's result over one connection.
type timeExchange struct {
	clock     *clustertime.Clock // nil: no exchange
	meta      clustertime.Peer
	unsettled bool // after the last answer; asking again may improve the time
}

// vote returns the report for a beacon.
func (e *timeExchange) vote() (r *proto.ClockReport) {
	if e.clock != nil {
		e.clock.Update(func(now clustertime.Reading, k *clustertime.Keeper) { r = k.Report(now, e.meta.Echo(now)) })
	}
	return r
}

// answered takes the answer to a beacon.
func (e *timeExchange) answered(ack *proto.NodeBeaconAck) {
	if e.clock == nil || ack.Clock == nil {
		return
	}
	e.clock.Update(func(now clustertime.Reading, k *clustertime.Keeper) {
		e.meta.Heard(now, ack.Clock)
		if fromLeader(ack) {
			k.Follow(now, ack.Clock)
		}
		e.unsettled = !k.Settled()
	})
}

func fromLeader(ack *proto.NodeBeaconAck) bool {
	return ack.Err != proto.ErrForwardToOthers && ack.Err != proto.ErrServiceNotActive
}
