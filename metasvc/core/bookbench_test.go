package core

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/metasvc/state"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

// BenchmarkGrant measures a change of the access list at its maximum of users and grants, and its
// delivery to fifty nodes.
func BenchmarkGrant(b *testing.B) {
	c := largeCore(b)
	var d state.Delta
	key := &access.Key{Salt: make([]byte, 16), Iterations: 4096, Stored: make([]byte, 32), Server: make([]byte, 32)}
	users := 0
	for full := false; !full; users++ {
		name := fmt.Sprint("user", users)
		for _, body := range []state.Body{&state.SetUser{Name: name, Key: key}, &state.ChangeGrant{To: name, On: "table1", Give: proto.RightRead}} {
			full = full || c.st.Apply(&state.Command{Body: body}, &d).Err != proto.ErrOK
		}
	}
	for i, m := range c.members {
		m.link = uint64(i + 1)
	}
	var out Effects
	sent := 0
	b.ReportAllocs()
	for b.Loop() {
		right := &state.ChangeGrant{To: "user7", On: "table1"}
		right.Give = proto.RightWrite
		if sent%2 == 1 {
			right.Give, right.Take = 0, proto.RightWrite
		}
		if res := c.st.Apply(&state.Command{Body: right}, &c.delta); res.Err != proto.ErrOK {
			b.Fatal(res)
		}
		out.Reset()
		c.publish(Now{Mono: 2}, &out)
		sent++
	}
	if len(out.Send) != len(c.members) || !strings.Contains(string(c.written.text), "user7") {
		b.Fatalf("%d of %d nodes were told", len(out.Send), len(c.members))
	}
	b.ReportMetric(float64(users), "users")
	b.ReportMetric(float64(len(c.written.text)), "bytes")
}
