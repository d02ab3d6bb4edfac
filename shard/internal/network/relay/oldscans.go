package relay

import (
	"math"
	"time"

	"pegasus/engine/rrdb"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// Apache Pegasus clients scan a table partition by partition, using the partition count that they
// last got from meta. After a split each of those partitions has only half of the records, and a
// request does not reveal whether the client knows. So the first such scan of a session that is
// older than the split is refused, and so is every scan during the split, while meta still reports
// the old count.
//
// Each client refreshes its configuration only on particular failures: the Go client of 2022 does
// for SCAN but not for GET_SCANNER, the Java and C++ clients retry a refused request until it
// succeeds, and the Python client knows few errors. The only answer that makes all of them refresh
// and none continue is a scan that starts without records and has vanished when the client asks for
// the next batch. The Java client then learns from its retries that the scan is over.

// FirstRefused is the first handle of refused scans. The handles of rrdb.Scans start at random, so
// one process in two thousand million has a collision.
const FirstRefused = math.MaxInt32 << 32

// RefusesScan refuses a GET_SCANNER of a whole partition if the client may assume too few
// partitions, and reports whether it did. splitting says that the replica has been split while
// meta still reports the old count. home belongs to the loop of the session.
func (r *Relays) RefusesScan(d session.Dest, req *proto.Request, splitting bool, home *StaleSessions, now func() int64) bool {
	if req.Relayed || d.Trace != 0 {
		return false
	}
	var m proto.GetScannerRequest
	if m.DecodeArgs(req.Args) != nil || !rrdb.WholePartition(&m) {
		return false
	}
	old := req.Framing == proto.FramingTHFT0
	if old && m.FullScan.Or(false) {
		return false // this project's client, which asks meta before it believes that a scan is complete
	}
	g := req.GPID
	if !splitting {
		// Go and Python clients that do not send this field know nothing of splits. The Python
		// clients reconnect after a refresh. The Go clients never refresh, and until October 2025
		// they rejected a fourfold partition count.
		stubborn := func(knows, count int32) bool { return old && (m.ValidateHash == proto.BoolUnset || count/4 >= knows) }
		if !home.RejectsScan(g.App, g.Part, d.Ref, now(), stubborn) {
			return false
		}
	}
	r.refusedScans++
	r.answerScan(d, req, proto.ScanResponse{Context: FirstRefused + int64(r.refusedScans)})
	return true
}

func (r *Relays) answerScan(d session.Dest, req *proto.Request, resp proto.ScanResponse) {
	c := session.Call{Dest: d, To: req.ReplyTo()}
	resp.GPID, resp.Server = req.GPID, r.Server
	buf, mark := r.Replies.Begin(&c)
	r.Replies.End(&c, resp.AppendResult(buf), mark)
}

// OfRefusedScan reports whether a request is for the next batch of a scan that was refused. On a
// primary it may also be one for scan 0: the Go client forgets the handle when a batch has failed.
func OfRefusedScan(req *proto.Request, leads bool) bool {
	if req.Code != proto.CodeScan {
		return false
	}
	handle, err := proto.DecodeScanArgs(req.Args)
	return err == nil && (handle >= FirstRefused || leads && handle == 0)
}

// EndsScan answers a SCAN for a refused scan. It returns false if the request must be rejected
// instead, which makes the client refresh its configuration.
func (r *Relays) EndsScan(d session.Dest, req *proto.Request) bool {
	handle, _ := proto.DecodeScanArgs(req.Args)
	switch told := r.RejectedScan(d, req.GPID, handle); {
	case told:
		r.answerScan(d, req, proto.ScanResponse{Error: proto.StorageIncomplete})
	case handle == 0:
		r.answerScan(d, req, proto.ScanResponse{Error: proto.StorageNotFound})
	default:
		return false
	}
	return true
}

// NoteTable takes a table's description from meta. If a larger partition count has become visible
// to clients, the present sessions may not know it.
func (r *Relays) NoteTable(app *proto.AppInfo, splitting bool) {
	count, known := app.PartitionCount, r.counts[app.AppID]
	if app.Status != proto.AppAvailable {
		delete(r.counts, app.AppID)
		return
	}
	if splitting {
		count /= 2
	}
	r.counts[app.AppID] = count
	if known == 0 || count <= known {
		return
	}
	var open []loop.Ref
	r.EachSession(func(s *loop.Session) { open = append(open, s.Ref()) })
	r.Outdated.Split(app.AppID, known, count, open)
	r.loop.After(time.Minute, r.forgetOutdated)
}

func (r *Relays) forgetOutdated() {
	if r.Outdated.Forget(func(ref loop.Ref) bool { return r.Replies.Sessions.Session(ref) != nil }) && !r.stopped {
		r.loop.After(time.Minute, r.forgetOutdated)
	}
}
