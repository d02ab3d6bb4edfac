package redis

import (
	"strings"
	"testing"
)

// notified returns the keyevent notifications of the last request.
func (b *bench) notified() string {
	var list []string
	for _, e := range b.work.TakeEvents() {
		if e.Kind == Keyevent {
			list = append(list, string(e.Text)+" "+string(e.Name))
		}
	}
	return strings.Join(list, ", ")
}

func (b *bench) notifyOf(letters string) {
	classes, _ := ParseEventClasses(letters)
	b.env.RedisEvents, b.env.RedisSingle = uint16(classes), true
}

func (b *bench) doSingle(line string) {
	req := request(b.t, false, line)
	req.HashKey = singleHashKey
	b.run(req)
}

func TestExpiryIsNotifiedOnce(t *testing.T) {
	b := newBench(t)
	b.notifyOf("Ex")
	for _, line := range []string{
		"set a 1 px 100", "rpush l x", "expire l 2", "set kept 1 px 100", "persist kept", "set gone 1 px 100", "del gone",
		"set later 1 px 100", "expire later 60",
	} {
		b.doSingle(line)
	}
	for _, want := range []string{"", "expired a, expired l", ""} {
		b.run(request(t, false, Reap+" 0"))
		if got := b.notified(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		b.env.NowEpoch += 5
	}
}

func TestFieldExpiryIsNotified(t *testing.T) {
	b := newClockedBench(t)
	b.notifyOf("EAn")
	for _, step := range [][2]string{
		{"hset h a 1 b 2 c 3 d 4;hpexpire h 100 fields 2 a b;hpexpire h 1500 fields 1 c;hpexpire h 5500 fields 1 d;reap", ""},
		{"wait 1000;reap", "hexpired h"},
		{"reap", ""},
		{"wait 600;hset h c 5", "hexpired h, hset h"},
		{"hdel h c;wait 1000;reap", ""},
		{"wait 5000;reap", "hexpired h, del h"},
		{"hset h a 1;hpexpire h 100 fields 1 a;wait 200;sadd h m", "hexpired h, del h, new h, sadd h"},
		{"hset k a 1;hexpire k 100 fields 1 a;pexpire k 100;wait 2000;reap", "expired k"},
	} {
		for line := range strings.SplitSeq(step[0], ";") {
			if strings.HasPrefix(line, "wait") {
				b.script(line)
			} else {
				b.doSingle(strings.Replace(line, "reap", Reap+" 0", 1))
			}
		}
		if got := b.notified(); got != step[1] {
			t.Errorf("%s: got %q, want %q", step[0], got, step[1])
		}
	}
}

func TestEventClasses(t *testing.T) {
	for letters, want := range map[string]string{"": "", "KA": "AK", "EA": "AE", "gKE": "gKE", "Exg": "gxE", "$lshzxetdgKn": "AnK"} {
		if classes, ok := ParseEventClasses(letters); !ok || classes.String() != want {
			t.Errorf("%q is shown as %q, want %q", letters, classes, want)
		}
	}
}
