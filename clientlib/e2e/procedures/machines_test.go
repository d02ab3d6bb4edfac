package procedures

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/site"
)

const (
	metaConfig = "/etc/pegasus/meta.toml"
	metaData   = "/var/lib/pegasus/meta"
)

func stopAll(s *site.Site, r site.Role) {
	for _, h := range s.With(r) {
		h.Stop(r)
	}
}

func startAll(s *site.Site, r site.Role) {
	for _, h := range s.Hosts {
		if h.Has(r) {
			h.Start(r)
		}
	}
}

// forget takes a host that is gone for good out of the site.
func forget(s *site.Site, h *site.Host) {
	s.Hosts = slices.DeleteFunc(s.Hosts, func(other *site.Host) bool { return other == h })
}

// replaceMeta follows meta-servers.md. group is the new one.
func replaceMeta(s *site.Site, p *procedure, old, successor *site.Host, group []*site.Host) {
	var hosts, metas, peers []string
	for _, h := range group {
		hosts, metas = append(hosts, h.Name), append(metas, `"`+h.Address(site.Meta)+`"`)
		peers = append(peers, `{address = "`+h.Address(site.Meta)+`", raft = "`+h.Name+`:34611"}`)
	}
	p.Step(1)
	s.Run(p.Code("pegasus-onebox init", "db1,db2,db4", strings.Join(hosts, ",")), "--secure --redis --cluster", site.Cluster)
	successor.Install()
	successor.Run("grep -F '" + strings.TrimPrefix(p.Code("node.join"), "node.") + "' /etc/pegasus/" + p.Code("meta.toml"))
	p.Skip("init", "db3", "db4")
	p.Step(2)
	successor.Start(site.Meta)
	s.Await(p.Code("meta_add", "db4", successor.Name)) // it may not listen yet
	p.Step(3)
	s.Await("pegasus-shell "+p.Code("meta_members"), successor.Address(site.Meta)+".* "+p.Code("alive"))
	s.Run(p.Code("meta_remove", "db3", old.Name), "--yes")
	old.Stop(site.Meta)
	old.Run("rm", metaConfig)
	p.Step(4)
	for _, h := range s.Hosts {
		if h.Has(site.Meta) {
			h.Set(site.Meta, p.Code("peers")+" = ["+strings.Join(peers, ", ")+"]")
		}
		if h.Has(site.Replica) {
			h.Set(site.Replica, p.Code("metas")+" = ["+strings.Join(metas, ", ")+"]")
		}
	}
}

func TestReplacingAllMetaServersNeedsNoRestart(t *testing.T) {
	follow(t, "meta-servers.md#add-or-remove-a-member", site.Options{}, func(s *site.Site, p *procedure) {
		group := slices.Clone(s.Hosts)
		group[0].Kill(site.Meta) // the first one to leave is dead
		for i, old := range slices.Clone(group) {
			p.endStep()
			p.number, group[i] = 0, s.AddHost()
			replaceMeta(s, p, old, group[i], group)
		}
		s.Load.WantNoErrors()
	})
}

func TestOneMetaServerRestoresTheGroup(t *testing.T) {
	follow(t, "meta-servers.md#loss-of-the-majority", site.Options{}, func(s *site.Site, p *procedure) {
		survivor, backup := s.Leader(), s.Path("meta.backup")
		for _, h := range s.Hosts {
			if h != survivor {
				h.Kill(site.Meta)
				h.Run("rm -r", metaData)
			}
		}
		s.Load.AwaitWrites()
		p.Step(1)
		stopAll(s, site.Meta)
		p.Step(2)
		survivor.Run(p.Code("--backup", "FILE", metaConfig, "BACKUP", backup))
		p.Step(3)
		for _, h := range s.Hosts {
			h.Run("rm -rf", metaData, "&&", p.Elsewhere("--restore", "FILE", metaConfig, "BACKUP", backup))
		}
		startAll(s, site.Meta)
	})
}

func TestClusterMovesToNewAddresses(t *testing.T) {
	follow(t, "machines.md#changing-addresses", site.Options{}, func(s *site.Site, p *procedure) {
		leader, backup := s.Leader(), s.Path("meta.backup")
		s.Load.Stop()
		p.Step(1)
		stopAll(s, site.Meta)
		stopAll(s, site.Replica) // their machines move too
		for _, h := range s.Hosts {
			h.Readdress()
		}
		s.Init() // also signs certificates for the new names
		for _, h := range s.Hosts {
			h.Install()
		}
		p.Skip("node.listen", "peers")
		p.Step(2)
		leader.Run(p.Code("--backup", "FILE", metaConfig, "BACKUP", backup))
		p.Step(3)
		for _, h := range s.Hosts {
			h.Run("mv", metaData, metaData+".old &&", p.Code("--restore", "FILE", metaConfig, "BACKUP", backup))
		}
		p.Step(4)
		startAll(s, site.Meta)
		startAll(s, site.Replica)
	})
}

func TestReusedMachineJoinsAsANewServer(t *testing.T) {
	follow(t, "machines.md#reusing-a-machine", site.Options{Hosts: 4}, func(s *site.Site, p *procedure) {
		h := s.Hosts[3]
		p.Step(1)
		s.Shell("decommission --yes --wait", h.Address(site.Replica))
		p.Skip("meta_remove") // the host has no meta server
		p.Step(2)
		h.Stop(site.Replica)
		h.Run("rm -r /var/lib/pegasus/*")
		p.Step(3)
		h.Start(site.Replica)
		s.AwaitAlive(h)
		s.Load.WantNoErrors()
	})
}

// rollBackMetas stops all servers, and gives the meta servers the state from before a change.
func rollBackMetas(s *site.Site, change func()) {
	backup := regexp.MustCompile(`/\S+`).FindString(s.Shell("meta_backup"))
	s.Run("cp", backup, "meta.backup")
	change()
	s.Load.AwaitWrites()
	stopAll(s, site.Meta)
	stopAll(s, site.Replica)
	for _, h := range s.Hosts {
		h.Run("rm -r", metaData, "&& pegasus-meta --config", metaConfig, "--restore", s.Path("meta.backup"))
	}
}

func TestOldMetaStateLosesNoWrite(t *testing.T) {
	follow(t, "machines.md#snapshots-of-meta-servers", site.Options{}, func(s *site.Site, p *procedure) {
		s.Shell("create orders -p 1")
		s.Shell("-t orders set k s kept")
		s.Shell("drop orders --yes")
		rollBackMetas(s, func() {
			s.Shell("recall 3")
			restartReplicas(s) // outdates the members and ballots of all partitions
		})
		p.Step(1) // the hosts share the machine's clock
		p.Step(2)
		startAll(s, site.Replica)
		startAll(s, site.Meta)
		p.Step(3)
		s.Await("pegasus-shell recall 3")
		s.Await("pegasus-shell -t orders get k s", "kept")
	})
}

func TestRecoverBringsBackATableThatOldMetaStateLacks(t *testing.T) {
	follow(t, "machines.md#snapshots-of-meta-servers/2", site.Options{}, func(s *site.Site, p *procedure) {
		rollBackMetas(s, func() {
			s.Shell("create orders -p 1")
			s.Shell("-t orders set k s kept")
		})
		startAll(s, site.Replica)
		startAll(s, site.Meta)
		s.AwaitProblem("unknown_replicas")
		p.Step(1)
		stopAll(s, site.Meta)
		for _, h := range s.Hosts {
			h.Run("mv", metaData, metaData+".old")
		}
		p.Step(2)
		for _, h := range s.Hosts {
			h.Set(site.Meta, p.Code("recover_from_replica_server"))
			h.Unset(site.Meta, p.Code("node.join"))
			h.Start(site.Meta)
		}
		p.Step(3)
		var servers []string
		for _, h := range s.Hosts {
			h.Restart(site.Replica)
			servers = append(servers, h.Address(site.Replica))
		}
		p.Step(4)
		const asCluster = "pegasus-shell --cluster-secret mine/cluster.secret "
		s.Await(asCluster + p.Code("recover") + " --yes -s " + strings.Join(servers, ","))
		s.Await(asCluster + "user add admin --new-password-file mine/admin.password")
		s.Await("pegasus-shell -t orders get k s", "kept")
		p.Step(5)
		s.Await("pegasus-shell "+p.Code("health")+" || true", `(?m)^unhealthy +: 0`)
		for _, h := range s.Hosts {
			h.Run("rm -rf /var/lib/pegasus/replica/" + p.Code("quarantined"))
		}
	})
}

func TestAddedServerTakesItsShare(t *testing.T) {
	follow(t, "scaling.md#add-replica-servers", site.Options{}, func(s *site.Site, p *procedure) {
		h := s.AddHost()
		p.Step(1)
		p.Skip("init")
		s.Init()
		p.Step(2)
		h.Install()
		h.Run("sudo systemctl enable --now", p.Code("pegasus-replica"))
		p.Step(3)
		s.Await("pegasus-shell "+p.Code("nodes")+" -r", h.Address(site.Replica)+" +ALIVE")
		s.Shell(p.Code("rebalance"), "--yes --wait")
		p.Skip("lively")
		s.Await("pegasus-shell nodes -d -r", h.Address(site.Replica)+` +ALIVE +[1-9]`)
		s.Load.WantNoErrors()
	})
}

func TestDeadServerIsReplacedAndLeavesTheList(t *testing.T) {
	follow(t, "scaling.md#replace-a-dead-server", site.Options{Hosts: 4}, func(s *site.Site, p *procedure) {
		dead := s.Hosts[3]
		dead.Kill(site.Replica)
		forget(s, dead)
		s.Await("pegasus-shell nodes -r", dead.Address(site.Replica)+" +UNALIVE")
		p.Step(1)
		h := s.AddHost()
		s.Init()
		h.Install()
		h.Start(site.Replica)
		s.AwaitAlive(h)
		p.Step(2)
		s.Shell(p.Code("remove_node"), "--yes", dead.Address(site.Replica))
		p.Step(3)
		s.Shell(p.Code("rebalance"), "--yes --wait")
		s.Run("! pegasus-shell nodes -r | grep", dead.Name)
	})
}
