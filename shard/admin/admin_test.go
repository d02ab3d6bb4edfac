package admin

import (
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/hotkey"
)

func TestDisksToAdd(t *testing.T) {
	for _, tc := range []struct{ text, want string }{
		{"a:/data/a", "a=/data/a"},
		{" a:/data/a , b.2:/data//b/ ", "a=/data/a b.2=/data/b"},
		{"a", "refused"}, {"a:data", "refused"}, {":/data", "refused"}, {"a b:/data", "refused"}, {"a:/data,", "refused"}, {"", "refused"},
	} {
		dirs, err := parseDisks(tc.text)
		var got []string
		for _, d := range dirs {
			got = append(got, d.Tag+"="+d.Path)
		}
		if err != nil {
			got = []string{"refused"}
		}
		if s := strings.Join(got, " "); s != tc.want {
			t.Errorf("%q: %s, want %s", tc.text, s, tc.want)
		}
	}
}

func TestReplicaSets(t *testing.T) {
	first, second := proto.GPID{App: 1, Part: 2}, proto.GPID{App: 3}
	for _, tc := range []struct {
		args          []string
		ok, one, both bool
	}{
		{nil, true, true, true},
		{[]string{"1.2"}, true, true, false},
		{[]string{"1,3"}, true, true, true},
		{[]string{"1 3.0"}, true, true, true},
		{[]string{"1.3"}, true, false, false},
		{[]string{"x"}, false, false, false},
		{[]string{"0"}, false, false, false},
	} {
		s, ok := parseReplicaSet(tc.args)
		if ok != tc.ok || ok && (s.has(first) != tc.one || (s.has(first) && s.has(second)) != tc.both) {
			t.Errorf("%q: %v, has %v and %v", tc.args, ok, s.has(first), s.has(second))
		}
	}
}

// For the flags of Apache Pegasus 0 means at once; for a retention it means forever.
func TestKeepTimes(t *testing.T) {
	for _, tc := range []struct {
		seconds uint64
		keep    time.Duration
		shown   string
	}{
		{0, time.Nanosecond, "0"}, {30, 30 * time.Second, "30"}, {1 << 63, 0, "18446744073709551615"},
	} {
		if got := keepFor(tc.seconds); got != tc.keep || keepSeconds(got) != tc.shown {
			t.Errorf("%d: %v, shown as %s", tc.seconds, got, keepSeconds(got))
		}
	}
}

// hot is a fake replica that has only hot-key counters.
type hot struct {
	Replica
	counters [2]hotkey.Counter
}

func (h *hot) Hot(t proto.HotkeyType) *hotkey.Counter { return &h.counters[t] }

func TestHotkeyDetection(t *testing.T) {
	r := &hot{}
	for i, tc := range []struct {
		kind   proto.HotkeyType
		action proto.DetectAction
		err    proto.ErrCode
		hint   string
	}{
		{proto.HotkeyRead, proto.DetectQuery, proto.ErrBusy, "STOPPED"},
		{proto.HotkeyRead, proto.DetectStart, proto.ErrOK, "starting to detect"},
		{proto.HotkeyRead, proto.DetectStart, proto.ErrBusy, "still detecting"},
		{proto.HotkeyWrite, proto.DetectQuery, proto.ErrBusy, "STOPPED"}, // the other counter
		{proto.HotkeyRead, proto.DetectStop, proto.ErrOK, ""},
		{proto.HotkeyRead, proto.DetectQuery, proto.ErrBusy, "STOPPED"},
		{99, proto.DetectStart, proto.ErrInvalidParameters, "invalid hotkey_type"},
		{proto.HotkeyRead, 99, proto.ErrInvalidParameters, "invalid detect_action"},
	} {
		answer := detect(r, &proto.DetectHotkeyRequest{Type: tc.kind, Action: tc.action}, 1)
		hint := ""
		if answer.ErrHint != nil {
			hint = *answer.ErrHint
		}
		if answer.Err != tc.err || !strings.Contains(hint, tc.hint) {
			t.Errorf("%d: %v %q, want %v %q", i, answer.Err, hint, tc.err, tc.hint)
		}
	}
	if got, want := escaped("a\"\\\n\x01\xff"), `a\"\\\n\x01\xFF`; got != want {
		t.Errorf("escaped: %s, want %s", got, want)
	}
}
