package clustercmd

import (
	"strings"
	"testing"

	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

func TestProbationReplacesTheStatusOnlyOnATerminal(t *testing.T) {
	faults := networkFaults{
		{Name: problem.ServerOnProbation.Name, Server: "slow"},
		{Name: problem.LinkDegraded.Name, Server: "sound", Subject: "slow"},
	}
	for terminal, want := range map[bool]string{true: "slow on probation sound alive", false: "slow ALIVE sound ALIVE"} {
		var d report.Doc
		table := d.Table("details", "address", "status")
		for _, address := range []string{"slow", "sound"} {
			table.Row(address, faults.status(address, proto.NodeAlive))
		}
		var out strings.Builder
		if err := (&report.Printer{W: &out, Terminal: terminal}).Print(&d); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(strings.Fields(out.String()), " "); !strings.HasSuffix(got, want) {
			t.Errorf("terminal %t: %q, want %q at the end", terminal, got, want)
		}
	}
}
