package procedures

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"pegasus/clientlib/e2e/internal/site"
	"pegasus/netcore/clustertime"
)

// deployOther starts the cluster "other" on a new host, with the site's authority and the right
// time. It returns the command of its shell.
func deployOther(s *site.Site) (shell string) {
	h := s.AddHost()
	s.Hosts = s.Hosts[:len(s.Hosts)-1]
	s.Run("mkdir other; cp mine/ca.pem mine/ca.key other; pegasus-onebox init --secure --cluster other", h.Name)
	s.Run(fmt.Sprintf("scp other/%s/* root@%[1]s:/etc/pegasus/", h.Name))
	env := s.Env
	s.Env = nil
	h.Start(site.Meta)
	h.Start(site.Replica)
	s.Env = env
	s.Run(`sed -E 's#"(ca.pem|admin.password)"#"../other/\1"#' other/shell.toml >>`, s.ShellFile)
	shell = "pegasus-shell -c other "
	s.Await(shell + "--cluster-secret other/cluster.secret user add admin --new-password-file other/admin.password")
	s.Await(shell+"nodes", "ALIVE")
	s.Run(shell + "grant cluster:mine read,write,create temp")
	s.Shell("grant cluster:other read,write temp")
	s.Shell("add_cluster other 2", h.Address(site.Meta), "--own_id 1")
	s.Run(shell+"add_cluster mine 1", s.Hosts[0].Address(site.Meta), "--own_id 2")
	return shell
}

func TestCopyingATableEndsItsFutureTimestamps(t *testing.T) {
	shift := filepath.Join(t.TempDir(), "shift") // of the servers' processes, not of the machine
	o := withBackups(t)
	o.Meta = "cluster.deletion_delay = \"1s\"\n" + o.Meta // health lists a jump for that long
	o.Env = []string{clustertime.EnvShift + "=" + shift}
	follow(t, "clocks.md#future-timestamps", o, func(s *site.Site, p *procedure) {
		const mine = "pegasus-shell "
		other := deployOther(s)
		duplicate := func() {
			s.Await(mine + "add_dup temp other -r 1 --wait")
			s.Await(other + "add_dup temp mine --wait")
		}
		duplicate()
		s.Shell("-t temp set clock s v 100000")
		s.Write(shift, "10h")
		s.Await(mine+"-t temp ttl clock s", `\b6\d{4}\b`)
		s.Load.AwaitWrites()
		s.Write(shift, "0s")
		s.AwaitProblem(`future_timestamps .* temp `)

		s.Load.Stop()
		tables := map[string]string{"temp": "-p 8", "db0": "-p 4 -e redis.layout=spread"}
		named := func(code, table string) string {
			return p.Code(code, "TABLE", table, "NEW", table+"_new", "OLD", table+"_old")
		}
		p.Step(1)
		for table, settings := range tables {
			s.Shell(named("create NEW", table), settings)
			s.Shell(named("copy_data", table))
		}
		s.Run(other + "-t temp set remote s v") // the new table lacks it
		p.Step(2)
		for table := range tables {
			s.Shell(named("rename TABLE OLD", table))
			s.Shell(named("rename NEW TABLE", table))
			s.Shell("-t", table, "set_app_envs", p.Code("backup.archive"), "nas")
			s.Shell("backup", table, "nas --wait")
		}
		p.Step(3)
		s.Run(other + "-t temp copy_data -c mine -a temp --no_overwrite")
		for shell, table := range map[string]string{mine: "temp_old", other: "temp"} {
			id := regexp.MustCompile(`\b\d{10}\b`).FindString(s.Run(shell+"query_dup", table))
			s.Run(shell+"remove_dup", table, id, "--yes")
		}
		s.Run(other + "rename temp temp_old")
		duplicate()
		p.Step(4)
		for table := range tables {
			s.Shell(named("drop OLD", table), "--yes")
		}
		s.Load.Start()
		s.Shell("verify_duplication temp other")
		s.Await(other+"-t temp get remote s", `"v"`)
	})
}
