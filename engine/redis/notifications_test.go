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

func TestEventClasses(t *testing.T) {
	for letters, want := range map[string]string{"": "", "KA": "AK", "EA": "AE", "gKE": "gKE", "Exg": "gxE", "$lshzxetdgKn": "AnK"} {
		if classes, ok := ParseEventClasses(letters); !ok || classes.String() != want {
			t.Errorf("%q is shown as %q, want %q", letters, classes, want)
		}
	}
}
