package admin

import (
	"fmt"
	"net/url"
	"time"

	"pegasus/netcore/httpfront"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/hotkey"
)

// A detection of hot keys as a page, for the console: GET /hotkey tells how it stands, POST with action=start or stop begins and
// ends it. It is the detection of RPC_DETECT_HOTKEY. It changes no data and costs next to nothing, but a page of somebody else has
// no business in it all the same.

// hotkeyPatience is how long a page waits for the loop that has the replica.
const hotkeyPatience = 2 * time.Second

// HotkeyState is the answer of /hotkey.
type HotkeyState struct {
	GPID    string `json:"gpid"`
	Type    string `json:"type"`     // "read" or "write"
	State   string `json:"state"`    // "stopped", "running" or "found"
	Seconds int64  `json:"seconds"`  // how long it has been running
	Longest int64  `json:"longest"`  // seconds after which it gives up
	HashKey string `json:"hash_key"` // what was found, as a Go string literal without the quotes
}

// carryOut does what the page asks for and says how the detection stands after that.
func carryOut(req *proto.DetectHotkeyRequest, r Replica, now int64) *HotkeyState {
	h, kind := r.Hot(req.Type), "read"
	if req.Type == proto.HotkeyWrite {
		kind = "write"
	}
	switch req.Action {
	case proto.DetectStart:
		if !h.Detection().Running {
			h.Detect(now)
		}
	case proto.DetectStop:
		h.StopDetection()
	}
	s := &HotkeyState{GPID: req.PID.String(), Type: kind, State: "stopped", Longest: int64(hotkey.LongestDetection / time.Second)}
	switch d := h.Detection(); {
	case d.Found:
		s.State, s.HashKey = "found", literal([]byte(d.HashKey))
	case d.Running:
		s.State, s.Seconds = "running", (now-d.Since)/int64(time.Second)
	}
	return s
}

// hotkeyPage answers /hotkey?app_id=ID&partition=N&type=read|write[&action=start|stop]. It belongs to the lane of pages.
func (s *Server) hotkeyPage(req *httpfront.Request, args url.Values) httpfront.Response {
	q := proto.DetectHotkeyRequest{Action: proto.DetectQuery}
	for _, id := range []struct {
		name string
		to   *int32
	}{{"app_id", &q.PID.App}, {"partition", &q.PID.Part}} {
		v, refusal := appID(id.name, args.Get(id.name))
		if refusal != nil {
			return *refusal
		}
		*id.to = v
	}
	switch args.Get("type") {
	case "read":
		q.Type = proto.HotkeyRead
	case "write":
		q.Type = proto.HotkeyWrite
	default:
		return httpfront.Text(400, "type should be read or write")
	}
	switch action := args.Get("action"); {
	case req.Method != "POST" && action != "":
		return httpfront.Text(400, "an action takes a POST")
	case req.Method != "POST":
	case req.Origin != "" && s.ConsoleOrigin(req.Origin) == "":
		return httpfront.Text(403, "only pages of the metas may do that\n")
	case action == "start":
		q.Action = proto.DetectStart
	case action == "stop":
		q.Action = proto.DetectStop
	default:
		return httpfront.Text(400, "action should be start or stop")
	}
	answer, l := make(chan *HotkeyState, 1), s.owner(q.PID)
	l.Post(func() {
		if r := l.Find(q.PID); r != nil {
			answer <- carryOut(&q, r, l.Now())
		} else {
			answer <- nil
		}
	})
	timer := time.NewTimer(hotkeyPatience)
	defer timer.Stop()
	select {
	case state := <-answer:
		if state == nil {
			return httpfront.Text(404, fmt.Sprintf("no replica of %v here\n", q.PID))
		}
		return jsonPage(state)
	case <-s.Life.Done():
		return httpfront.Text(503, "the server stops\n")
	case <-timer.C:
		return httpfront.Text(503, "the loop is busy\n")
	}
}
