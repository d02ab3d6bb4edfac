package procedures

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/site"
	"pegasus/conf/onebox"
	"pegasus/conf/version"
	"pegasus/netcore/testenv"
)

// newRelease is the number of a package with the sources under test. `make upgrade-test` takes the
// same steps with a real earlier release, whose formats differ.
const newRelease = "99.0.0"

// copyPackages gives every host the packages of the running release, as OLD, and of newRelease.
func copyPackages(t *testing.T, s *site.Site) {
	t.Helper()
	dir := t.TempDir()
	build := exec.Command("go", "build", "-o", dir+"/", "-ldflags=-s -X pegasus/conf/version.given="+newRelease,
		"pegasus/metasvc/pegasus-meta", "pegasus/shard/pegasus-replica")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", build, err, out)
	}
	for _, h := range s.Hosts {
		testenv.Must(t, os.Symlink(onebox.Daemons(t), h.Path("pegasus_OLD_amd64.deb")))
		testenv.Must(t, os.Symlink(dir, h.Path("pegasus_"+newRelease+"_amd64.deb")))
	}
}

func wantUpgradedServers(t *testing.T, s *site.Site, want int) {
	t.Helper()
	if out := s.Await("pegasus-shell server_info"); strings.Count(out, `"version":"`+newRelease) != want {
		t.Fatalf("want %d servers of release %s:\n%s", want, newRelease, out)
	}
}

// restartReplicas is the first command of upgrades.md, to which other pages refer.
func restartReplicas(s *site.Site) {
	s.Shell(`upgrade --restart 'ssh "$PEGASUS_HOST" sudo systemctl restart pegasus-replica'`)
}

func restartServers(s *site.Site) {
	s.RestartMetas()
	restartReplicas(s)
}

func TestRollingUpgradeInterruptsNoClient(t *testing.T) {
	follow(t, "upgrades.md#rolling-upgrade", site.Options{}, func(s *site.Site, p *procedure) {
		copyPackages(t, s)
		p.Step(1)
		for _, h := range s.Hosts {
			h.Run(p.Code("apt install", version.Number(), newRelease))
		}
		wantUpgradedServers(t, s, 0)
		p.Step(2)
		for _, h := range s.Hosts {
			s.Await("pegasus-shell "+p.Code("meta_members"), `(?s)(`+p.Code("alive")+`.*){3}`)
			h.Run("sudo systemctl restart pegasus-meta")
			s.Leader()
		}
		p.Step(3)
		s.Run(p.Code("pegasus-shell upgrade", version.Number(), newRelease))
		wantUpgradedServers(t, s, 6)
		s.Load.WantNoErrors()
	})
}

func TestRollbackInterruptsNoClient(t *testing.T) {
	follow(t, "upgrades.md#roll-back", site.Options{}, func(s *site.Site, p *procedure) {
		copyPackages(t, s)
		for _, h := range s.Hosts {
			h.Run("apt install ./pegasus_" + newRelease + "_amd64.deb")
		}
		restartServers(s)
		wantUpgradedServers(t, s, 6)
		const unknownKey = "limits.of_a_later_release"
		for _, h := range s.Hosts {
			h.Set(site.Replica, unknownKey+" = 1")
		}
		p.Step(1)
		for _, h := range s.Hosts {
			h.Run(p.Code("apt install"))
		}
		p.Step(2)
		for _, h := range s.Hosts {
			check := "pegasus-replica --config /etc/pegasus/replica.toml " + p.Code("--check-config")
			h.Run("(!", check, "2>&1) | grep of_a_later_release")
			h.Unset(site.Replica, unknownKey)
			h.Run(check)
		}
		p.Step(3)
		s.Run(p.Code("pegasus-shell upgrade"))
		p.Step(4)
		s.RestartMetas()
		wantUpgradedServers(t, s, 0)
		s.Load.WantNoErrors()
	})
}
