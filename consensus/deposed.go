package consensus

import "pegasus/netcore/proto"

// stepDownNotice schedules the messages with which a deposed primary tells its successor that it
// has stopped serving. The successor commits nothing until it knows that, or until the deposed
// primary's beacons stop. Its pings alone may not find out: they need both directions at once,
// while a beacon needs only one. On a server that loses large packets, each direction works only
// briefly after a redial.
type stepDownNotice struct {
	next, until int64
}

// scheduleStepDownNotice is called when a primary adopts a configuration that does not let it lead.
// A hand-over needs no notice, since the link has just carried the successor's acknowledgements.
func (r *Replica) scheduleStepDownNotice(successor proto.NodeID) {
	if r.handOver.asked || successor == r.self {
		return
	}
	// A grace spans a redial, and without any message in that time the successor stops waiting.
	r.stepDown = stepDownNotice{next: r.now, until: r.now + int64(r.timing.Grace)}
}

func (r *Replica) announcesStepDown() bool { return r.now < r.stepDown.until }

// tickStepDownNotice sends the answer that a ping to a replica outside the group would get.
func (r *Replica) tickStepDownNotice(out *Effects) {
	to := r.config.Primary
	if !r.announcesStepDown() || r.now < r.stepDown.next || to.IsZero() || to == r.self {
		return
	}
	r.stepDown.next = r.now + int64(r.timing.Announce)*15/16 // a tick may come a little early
	r.send(to, &proto.ReplMessage{Type: proto.ReplRefuse, GPID: r.gpid, Ballot: r.config.Ballot}, out)
}
