package shard

import (
	"pegasus/netcore/access"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/admin"
	"pegasus/shard/internal/session"
)

// HTTP on the server's port. A page is rendered in a lane, off the loops, because it may have any
// size. Its session reads no further request meanwhile, so pipelined requests are answered in
// order.

const (
	pageWorkers = 1
	pageQueue   = 64
)

// pageDone delivers a rendered page to its session.
type pageDone struct {
	ref      loop.Ref
	response httpfront.Response
}

func (p *pageDone) deliver(sh *Shard) {
	s := sh.loop.Session(p.ref)
	if s == nil {
		return
	}
	s.SetOut(p.response.Append(s.Out()))
	if p.response.Close {
		s.Close(nil)
		return
	}
	s.Release()
}

// serveHTTP parses one request; the next is read after the reply.
func (sh *Shard) serveHTTP(s *loop.Session, st *session.State, in []byte) (consumed, need int, err error) {
	req, n, more, err := st.HTTP.Next(in)
	if err != nil {
		if refusal, ok := httpfront.Refusal(err); ok {
			s.SetOut(refusal.Append(s.Out()))
		}
		return n, 0, err
	}
	if req == nil {
		if st.HTTP.WantsContinue() {
			s.SetOut(httpfront.AppendContinue(s.Out()))
		}
		return n, more, nil
	}
	s.Hold()
	if sh.node.logins() {
		sh.authenticateHTTP(s, st, req)
	} else {
		sh.makePage(s, req, nil)
	}
	return n, 0, nil
}

// makePage answers a request that who, which may be nil, is authorized to make.
func (sh *Shard) makePage(s *loop.Session, req *httpfront.Request, who *access.Principal) {
	if response, ok := sh.node.admin.Probe(req); ok {
		sh.answerPage(s.Ref(), req, response)
		return
	}
	ref, record := s.Ref(), sh.auditor(who, s.RemoteAddr)
	foreign := req.FromOtherOrigin() && sh.node.admin.ConsoleOrigin(req.Origin) == ""
	if foreign && admin.NeedOfPage(req).Right == proto.RightControl {
		// A browser sends credentials along, and reaches this server, for a page of any origin.
		path, _ := req.Path() // NeedOfPage has parsed it
		record(audit.Record{Action: "/" + path, Outcome: audit.Refused, Detail: audit.ForeignOrigin})
		sh.answerPage(ref, req, httpfront.Text(403, "only pages of the metas may do that\n"))
		return
	}
	err := sh.node.pages.Submit(func() {
		done := &pageDone{ref: ref, response: sh.node.admin.Page(req)}
		admin.AuditPage(record, req, &done.response)
		done.response.Close = req.Close
		done.response.AllowOrigin = sh.node.admin.ConsoleOrigin(req.Origin)
		sh.deliverLater(done)
	})
	if err != nil {
		busy := &pageDone{ref: ref, response: httpfront.Response{Status: 503, Body: []byte("too many pages are being made\n"), Close: req.Close}}
		busy.deliver(sh)
	}
}
