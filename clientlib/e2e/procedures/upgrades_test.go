package procedures

import (
	"fmt"
	"os"
	"testing"

	"pegasus/clientlib/e2e/internal/site"
	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// Both packages hold the programs under test, so these tests show the page's commands and their
// order. `make upgrade-test` takes the same steps with a real earlier release.

// installPackage runs the command of a step on every host.
func installPackage(t *testing.T, s *site.Site, command, file string) {
	t.Helper()
	for _, h := range s.Hosts {
		testenv.Must(t, os.Symlink(onebox.Daemons(t), h.Path(file)))
		h.Run(command)
	}
}

// wantRestarts fails the test unless f replaces the process of every server of a kind.
func wantRestarts(t *testing.T, s *site.Site, r site.Role, f func()) {
	t.Helper()
	before := map[*site.Host]int{}
	for _, h := range s.With(r) {
		before[h] = h.PID(r)
	}
	f()
	for h, pid := range before {
		if now := h.PID(r); now == pid || now == 0 {
			t.Errorf("the %s server of %s had process %d, and has %d", r, h.Name, pid, now)
		}
	}
}

// restartReplicas is the first command of upgrades.md, to which other pages refer.
func restartReplicas(s *site.Site) {
	s.Shell(`upgrade --yes --restart 'ssh "$PEGASUS_HOST" sudo systemctl restart pegasus-replica'`)
}

func restartServers(s *site.Site) {
	s.RestartMetas()
	restartReplicas(s)
}

func TestRollingUpgradeInterruptsNoClient(t *testing.T) {
	follow(t, "upgrades.md#rolling-upgrade", site.Options{}, func(s *site.Site, p *procedure) {
		var program, release string
		_, err := fmt.Sscan(s.Hosts[0].Run("pegasus-replica --version"), &program, &release)
		testenv.Must(t, err)
		p.Step(1)
		installPackage(t, s, p.Code("apt install", "1.7.0", "NEW"), "pegasus_NEW_amd64.deb")
		p.Step(2)
		for _, h := range s.Hosts {
			s.Await("pegasus-shell "+p.Code("meta_members"), `(?s)(`+p.Code("alive")+`.*){3}`)
			h.Run("sudo systemctl restart pegasus-meta")
			s.Leader()
		}
		p.Step(3)
		wantRestarts(t, s, site.Replica, func() { s.Run(p.Code("pegasus-shell upgrade", "1.7.0", release), "--yes") })
		s.Load.WantNoErrors()
	})
}

func TestRollbackInterruptsNoClient(t *testing.T) {
	follow(t, "upgrades.md#roll-back", site.Options{}, func(s *site.Site, p *procedure) {
		const unknownKey = "limits.of_a_later_release"
		for _, h := range s.Hosts {
			h.Set(site.Replica, unknownKey+" = 1")
		}
		p.Step(1)
		installPackage(t, s, p.Code("apt install"), "pegasus_OLD_amd64.deb")
		p.Step(2)
		for _, h := range s.Hosts {
			check := "pegasus-replica --config /etc/pegasus/replica.toml " + p.Code("--check-config")
			h.Run("(!", check, "2>&1) | grep of_a_later_release")
			h.Unset(site.Replica, unknownKey)
			h.Run(check)
		}
		p.Step(3)
		wantRestarts(t, s, site.Replica, func() { s.Run(p.Code("pegasus-shell upgrade"), "--yes") })
		p.Step(4)
		s.RestartMetas()
		s.Load.WantNoErrors()
	})
}
