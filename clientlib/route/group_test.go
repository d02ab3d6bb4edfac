package route

import (
	"net/netip"
	"slices"
	"testing"

	"pegasus/netcore/proto"
)

// metaServers returns the members mN:1, whose IP addresses are 10.0.0.N.
func metaServers(numbers ...byte) (list []proto.MetaServer) {
	for _, n := range numbers {
		name, _ := proto.ParseAddress("m" + string('0'+rune(n)) + ":1")
		list = append(list, proto.MetaServer{Name: name, IP: proto.NewRPCAddress(netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, n}), 1))})
	}
	return list
}

func TestGroupFollowsItsMembers(t *testing.T) {
	type answer struct {
		from    string
		members []proto.MetaServer
	}
	named, numeric := []Listed{{"m1:1", "10.0.0.1:1"}}, []Listed{{"10.0.0.1:1", "10.0.0.1:1"}}
	first := answer{"10.0.0.1:1", metaServers(1, 2)}
	for name, c := range map[string]struct {
		listed  []Listed
		answers []answer
		hints   []string
		want    []string
	}{
		"one name is enough":       {listed: named, answers: []answer{first}, want: []string{"10.0.0.1:1", "m2:1"}},
		"a client without names":   {listed: numeric, answers: []answer{first}, want: []string{"10.0.0.1:1", "10.0.0.2:1"}},
		"a removed member":         {listed: named, answers: []answer{first, {"m2:1", metaServers(2, 3)}}, want: []string{"m2:1", "m3:1"}},
		"a member that returns":    {listed: named, answers: []answer{first, {"m2:1", metaServers(2)}, {"m2:1", metaServers(2, 1)}}, want: []string{"10.0.0.1:1", "m2:1"}},
		"a tunnel":                 {listed: []Listed{{"localhost:9", "127.0.0.1:9"}}, answers: []answer{{"127.0.0.1:9", metaServers(1, 2)}}, want: []string{"127.0.0.1:9"}},
		"an answer without a list": {listed: named, answers: []answer{first, {"m2:1", nil}}, want: []string{"10.0.0.1:1", "m2:1"}},
		"hints come first":         {listed: named, answers: []answer{first}, hints: []string{"m2:1", "m4:1"}, want: []string{"m4:1", "10.0.0.1:1", "m2:1"}},
		"an outdated hint":         {listed: named, answers: []answer{first, {"m2:1", metaServers(2)}}, hints: []string{"m1:1"}, want: []string{"m2:1"}},
	} {
		g := Group{Listed: c.listed}
		for _, a := range c.answers {
			g.Learn(a.from, a.members)
		}
		g.Hints = c.hints
		if got := g.Addresses(); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
