package admin

import (
	"fmt"
	"strings"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/hotkey"
	"pegasus/shard/internal/request/session"
)

// Hot-key detection on request (RPC_DETECT_HOTKEY), see package hotkey. Apache Pegasus narrows down
// in two phases, which its state names show; here the first one finds the key.

func detectionState(d hotkey.Detection) string {
	switch {
	case d.Found:
		return "hotkey_collector_state::FINISHED"
	case d.Running:
		return "hotkey_collector_state::COARSE_DETECTING"
	}
	return "hotkey_collector_state::STOPPED"
}

func (s *Server) detectHotkey(home Loop, c *session.Call, args []byte) error {
	var req proto.DetectHotkeyRequest
	if err := proto.UnmarshalArgs(args, &req); err != nil {
		return err
	}
	record := home.Auditor(&c.Dest)
	s.onReplica(req.PID, c, func(l Loop, r Replica, c *session.Call) {
		answer := proto.DetectHotkeyResponse{Err: proto.ErrObjectNotFound}
		if r != nil {
			answer = detect(r, &req, l.Now())
		} else {
			hint := fmt.Sprintf("not found the replica %v", req.PID)
			answer.ErrHint = &hint
		}
		if req.Action != proto.DetectQuery {
			record.rpc(c, req.PID.String(), fmt.Sprint(req.Action, " ", req.Type), answer.Err)
		}
		l.Replies().Answer(c, &answer)
	})
	return nil
}

func detect(r Replica, req *proto.DetectHotkeyRequest, now int64) (answer proto.DetectHotkeyResponse) {
	say := func(code proto.ErrCode, format string, args ...any) proto.DetectHotkeyResponse {
		hint := fmt.Sprintf(format, args...)
		return proto.DetectHotkeyResponse{Err: code, ErrHint: &hint}
	}
	if req.Type != proto.HotkeyRead && req.Type != proto.HotkeyWrite {
		return say(proto.ErrInvalidParameters, "invalid hotkey_type")
	}
	h := r.Hot(req.Type)
	kind := "replication::hotkey_type::" + req.Type.String()
	switch d := h.Detection(); req.Action {
	case proto.DetectStart:
		switch {
		case d.Found:
			return say(proto.ErrBusy, "%s hotkey result has been found: %s, you can send a stop rpc to restart hotkey detection", kind, escaped(d.HashKey))
		case d.Running:
			return say(proto.ErrBusy, "still detecting %s hotkey, state is %s", kind, detectionState(d))
		}
		h.Detect(now)
		return say(proto.ErrOK, "starting to detect %s hotkey", kind)
	case proto.DetectStop:
		h.StopDetection()
		return proto.DetectHotkeyResponse{}
	case proto.DetectQuery:
		if d.Found {
			result := escaped(d.HashKey)
			return proto.DetectHotkeyResponse{HotkeyResult: &result}
		}
		return say(proto.ErrBusy, "Can't get hotkey now, now state: %s", detectionState(d))
	default:
		return say(proto.ErrInvalidParameters, "invalid detect_action")
	}
}

// escaped is the key as Apache Pegasus shows it: what is not printable as \xHH.
func escaped(key string) string {
	var b strings.Builder
	for i := range len(key) {
		switch c := key[i]; {
		case c == '\\' || c == '"' || c == '\'':
			b.WriteByte('\\')
			b.WriteByte(c)
		case c == '\n':
			b.WriteString(`\n`)
		case c == '\r':
			b.WriteString(`\r`)
		case c == '\t':
			b.WriteString(`\t`)
		case c < 0x20 || c >= 0x7f:
			fmt.Fprintf(&b, `\x%02X`, c)
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}
