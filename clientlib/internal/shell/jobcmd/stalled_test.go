package jobcmd

import (
	"strings"
	"testing"
	"time"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

func TestWaitSaysWhyWithoutTerminal(t *testing.T) {
	const line = "drain: primaries, 1 of 4 primaries"
	for _, c := range []struct {
		name          string
		json, quiet   bool
		waiting, want string
		after         time.Duration
	}{
		{"reason of the job", false, false, "no node", line + " (waiting: no node)\n", toldEvery},
		{"problem of the cluster", false, true, "", line + " (no progress: a disk)\n", stallTime},
		{"JSON", true, false, "no node", line + " (waiting: no node)\n", standstillTime},
	} {
		var out strings.Builder
		p := progressLine{
			c:     &cli.Call{Shell: &cli.Shell{Opt: cli.Options{Err: &out}}, Out: &report.Printer{JSON: c.json}},
			Quiet: c.quiet, findCause: func(string) string { return "a disk" },
		}
		job := &admin.Job{Kind: "drain", Step: "primaries", Done: 1, Total: 4, Unit: "primaries", Waiting: c.waiting}
		for at := time.Duration(0); at <= 2*standstillTime; at += time.Second {
			p.updateJob(time.Unix(1000, 0).Add(at), job)
			if want := map[bool]string{true: c.want}[at >= c.after]; out.String() != want {
				t.Fatalf("%s, after %v: got %q, want %q", c.name, at, out.String(), want)
			}
		}
	}
}

func TestCausesOfAStall(t *testing.T) {
	disk, other := problem.DiskFull.New("ssd", "full"), problem.PartitionDead.New("", "1 of 8")
	disk.Server, other.Table = "a:1", "other"
	list := []proto.Problem{disk, other, problem.JobStuck.New("job 1", ""), problem.ClusterExposed.New("", "")}
	if got := causes(list, "t"); got != "disk_full of a:1 ssd: full" {
		t.Error(got)
	}
}
