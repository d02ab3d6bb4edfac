package report

import (
	"strings"
	"testing"

	"pegasus/netcore/proto"
)

func TestStateSpellings(t *testing.T) {
	var d Doc
	d.Table("dups", "status", "lag").WithWord("state").Row(State{Of: proto.DupLog, Script: Good("DS_LOG")}, 3)
	d.Fields("replica").Set("status", StateOf(proto.PSPotentialSecondary))
	for _, c := range []struct {
		printer Printer
		want    string
	}{
		{Printer{Terminal: true}, "[dups] status lag running 3 [replica] status : learner"},
		{Printer{}, "[dups] status lag state DS_LOG 3 running [replica] status : PS_POTENTIAL_SECONDARY"},
		{Printer{Terminal: true, JSON: true},
			`{"dups":[{"status":"DS_LOG","lag":3,"state":"running"}],"replica":{"status":"PS_POTENTIAL_SECONDARY"}}`},
	} {
		var out strings.Builder
		c.printer.W = &out
		if err := c.printer.Print(&d); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(strings.Fields(out.String()), " "); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}
