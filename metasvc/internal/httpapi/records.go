package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"

	"pegasus/engine/redis/keystore"
	"pegasus/metasvc/core"
	"pegasus/metasvc/core/inspect"
	"pegasus/metasvc/internal/records"
	"pegasus/metasvc/internal/server"
	"pegasus/metasvc/state"
	"pegasus/netcore/access"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/proto"
)

// maxRecordReads bounds the pages of records that are read at a time, and so their memory.
const maxRecordReads = 4

// recordsPage answers GET /api/v1/records for a caller who may read the table. Pages are never
// cached, because each is read with its viewer's permissions.
func (s *API) recordsPage(v *server.Caller, req *httpfront.Request, args url.Values, reply func(httpfront.Response)) {
	name := args.Get("name")
	if why := s.refusesAnonymous(req); v.Who == nil && why != "" {
		s.Refusal(v, "/api/v1/records", name, proto.OnTable(proto.RightRead))
		reply(httpfront.Text(403, why+"\n"))
		return
	}
	switch a := s.Core.State().AppByName(name); {
	case s.Core.Role() != core.Leading:
		reply(s.toLeader(req))
	case a == nil || !a.Available():
		reply(httpfront.Text(404, fmt.Sprintf("table not found: %q", name)))
	case s.recordReads >= maxRecordReads:
		reply(httpfront.Text(503, "too many pages of records are being read\n"))
	default:
		id, viewer := a.Info.AppID, v.Who
		s.recordReads++
		go func() {
			r := recordsResponse(s.readRecords(id, viewer, args))
			// It fails only when the loop has stopped; then no caller waits.
			_ = s.Loop.PostMust(func() {
				s.recordReads--
				reply(r)
			})
		}()
	}
}

// refusesAnonymous returns why a client without a login gets no records, or "".
func (s *API) refusesAnonymous(req *httpfront.Request) string {
	if !s.Options.AnonymousRecords {
		return "records are shown only to users who are logged in: see console.anonymous_records " +
			"in the configuration of the meta servers"
	}
	// With DNS rebinding, any website can reach this server under a name of its own.
	host := (&url.URL{Host: req.Host}).Hostname()
	if host == "" || strings.EqualFold(host, "localhost") || net.ParseIP(host) != nil || s.fromMeta("http://"+req.Host) {
		return ""
	}
	return "without a login, records are shown only under an IP address, localhost or " + s.Options.Advertise
}

var errTableChanged = errors.New("the table or the meta leader has changed; repeat the request")

// readRecords reads a page. It must not run on the loop.
func (s *API) readRecords(id int32, viewer *access.Principal, args url.Values) (any, error) {
	table, ok := s.routingOf(id)
	if !ok {
		return nil, errTableChanged
	}
	ctx, cancel := context.WithTimeout(s.Running, records.Timeout)
	defer cancel()
	return s.browser.Read(table, records.Relay(ctx, s.Options.Dialer(), viewer), args)
}

// routingOf copies a table's routing in pieces, so that a large table does not block the loop.
func (s *API) routingOf(id int32) (t *records.Table, ok bool) {
	t = &records.Table{ID: id, At: s.Clock.Now().UnixMilli()}
	count, survey := 0, server.Survey{Server: s.Server}
	ok = survey.Tables(inspect.IterateFrom(id), func(a *state.App, from, to int) bool {
		if a.Info.AppID != id {
			return false
		}
		if from == 0 {
			count, t.Layout = len(a.Partitions), keystore.LayoutNamed(a.Info.RedisLayout())
		}
		for i := from; i < to; i++ {
			p := &a.Partitions[i]
			route := records.Partition{Unborn: p.Unborn()}
			if !p.Primary.IsZero() {
				route.Primary = s.Core.State().NodeName(p.Primary)
			}
			t.Partitions = append(t.Partitions, route)
		}
		return true
	})
	return t, ok && survey.Leads && count > 0 && len(t.Partitions) == count
}

func recordsResponse(page any, err error) httpfront.Response {
	switch {
	case err == nil:
		return apiAnswer(page)
	case errors.Is(err, records.ErrQuery):
		return badRequest(err.Error() + "\n")
	case errors.Is(err, records.ErrDenied):
		return httpfront.Text(403, err.Error()+"\n")
	}
	return httpfront.Text(503, err.Error()+"\n")
}
