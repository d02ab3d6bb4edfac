package watchdog

import (
	"context"
	"net"
	"time"

	"pegasus/netcore/proto"
)

const (
	reportPeriod  = time.Second
	reportTimeout = 5 * time.Second
)

// reportTo repeats the current report to a meta server until the stall ends, and then withdraws
// it. Only the leader keeps reports, but the link that knows the leader may be blocked. Errors are
// ignored: the next round connects again, and reports that are not repeated expire.
func (w *Watchdog) reportTo(running, stalled context.Context, meta string) {
	var conn net.Conn
	tick := time.NewTicker(reportPeriod)
	defer tick.Stop()
	for last := false; !last && running.Err() == nil; {
		last = stalled.Err() != nil
		if conn == nil {
			ctx, cancel := context.WithTimeout(running, reportTimeout)
			if dialed, err := w.Dial(ctx, meta); err == nil {
				conn = dialed
			}
			cancel()
		}
		if conn != nil && w.send(conn) != nil {
			conn.Close()
			conn = nil
		}
		select {
		case <-tick.C:
		case <-stalled.Done():
		}
	}
	if conn != nil {
		conn.Close()
	}
}

func (w *Watchdog) send(conn net.Conn) error {
	r := w.report.Load()
	if r == nil {
		r = &proto.DiskStall{Node: w.Node, Incarnation: w.Incarnation}
	}
	if err := conn.SetWriteDeadline(time.Now().Add(reportTimeout)); err != nil {
		return err
	}
	frame, mark := proto.AppendPeerFrame(nil, proto.PeerDiskStall, 0, 0)
	_, err := conn.Write(proto.FinishPeerFrame(proto.Marshal(frame, r), mark))
	return err
}
