package admin

import (
	"net/url"

	"pegasus/netcore/httpfront"
	"pegasus/shard/internal/observability/readiness"
)

func (s *Server) readyPage(*httpfront.Request, url.Values) httpfront.Response {
	state, status := s.Readiness(), 200
	if state != readiness.Ready {
		status = 503
	}
	return httpfront.Text(status, state.String()+"\n")
}

// Probe answers a request for /ready; ok is false for other pages. Unlike Page it may be called on
// a loop, so that a health check never waits behind a large page.
func (s *Server) Probe(req *httpfront.Request) (response httpfront.Response, ok bool) {
	if path, err := req.Path(); err != nil || path != "ready" {
		return response, false
	}
	return s.readyPage(req, nil), true
}
