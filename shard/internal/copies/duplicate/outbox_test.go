package duplicate

import (
	"bytes"
	"testing"

	"pegasus/engine"
)

func TestOnlyRedisCollectionsAreSentInOrder(t *testing.T) {
	value := bytes.Repeat([]byte("v"), 1000)
	for name, c := range map[string]struct {
		sort     string
		v        engine.Value
		requests int
	}{
		"a native record":     {"field", engine.Value{User: value}, 8},
		"a binary sort key":   {"\x00h", engine.Value{User: value}, 8},
		"a head":              {"\x00h", engine.Value{User: []byte("set 1")}, 2},
		"the end of a key":    {"\x00h", engine.Value{Timetag: 1}, 2},
		"background deletion": {"member", engine.Value{Timetag: 1, Expire: 1, User: make([]byte, 8)}, 2},
	} {
		var o outbox
		o.begin(1, false)
		o.add(engine.AppendKey(nil, []byte("k"), []byte(c.sort)), &c.v, 1)
		for o.bytes < 7*requestBytes+requestBytes/2 {
			o.next()
			o.add(engine.AppendKey(nil, []byte("k"), []byte("field")), &engine.Value{User: value}, 1)
		}
		if got := o.targets[0]; len(got.requests) != c.requests || got.serial != (c.requests == 2) {
			t.Errorf("%s: %d requests, serial %v", name, len(got.requests), got.serial)
		}
	}
}
