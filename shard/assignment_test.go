package shard

import (
	"net"
	"slices"
	"testing"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest/fixture"
)

// servingAlone starts a server with the primary of partition 1.0. Its meta then falls silent, so
// that the test is the only source of assignments.
func servingAlone(t *testing.T) (*cluster, proto.PartitionConfig) {
	c := newCluster(t, 1)
	c.Table(1, 1, nil)
	return c, fixture.Get(c.Meta, func() proto.PartitionConfig { c.Meta.Silent = true; return c.Meta.Parts[proto.GPID{App: 1}] })
}

func listOf(complete bool, configs ...proto.PartitionConfig) *assignment {
	return &assignment{complete: complete, partitions: configs}
}

// later returns a configuration with a higher ballot and only the given member.
func later(c proto.PartitionConfig, ballots proto.Ballot, primary proto.NodeID) proto.PartitionConfig {
	c.Ballot, c.Primary, c.Secondaries = c.Ballot+ballots, primary, nil
	return c
}

func (c *cluster) awaitRole(g proto.GPID, role consensus.Role, ballot proto.Ballot) {
	c.T.Helper()
	testenv.Eventually(c.T, "the replica to be "+role.String(), func() bool {
		return onPartition(c.Node, g, func(p *partition) bool {
			return p != nil && p.life.Open() && p.replica.Role() == role && p.assigned.Settled() && p.assigned.Durable() == ballot
		})
	})
}

// Only a complete list that omits a replica closes it, also while a new ballot is being stored.
func TestAssignmentDuringARoleChange(t *testing.T) {
	t.Parallel()
	c, config := servingAlone(t)
	next := later(config, 1, config.Primary)
	onShard(c.Node, 0, func(sh *Shard) {
		for i, a := range []*assignment{listOf(false, next), listOf(false), listOf(true, next), listOf(true, config)} {
			a.deliver(sh)
			if !sh.partitions[config.GPID].life.Open() {
				t.Errorf("list %d has closed the replica", i)
			}
		}
	})
	c.awaitRole(config.GPID, consensus.Primary, next.Ballot)

	demoted := later(next, 2, proto.NodeID{5})
	demoted.Secondaries = []proto.NodeID{config.Primary}
	onShard(c.Node, 0, func(sh *Shard) {
		listOf(false, later(next, 1, config.Primary)).deliver(sh)
		listOf(true, demoted).deliver(sh)
	})
	c.awaitRole(config.GPID, consensus.Secondary, demoted.Ballot)

	onShard(c.Node, 0, func(sh *Shard) {
		p := sh.partitions[config.GPID]
		listOf(false, later(demoted, 1, demoted.Primary)).deliver(sh)
		listOf(true).deliver(sh)
		if p.life.State() != driver.Closing {
			t.Errorf("the omitted replica is in state %v", p.life.State())
		}
	})
}

// A learner is in no configuration, so no list names it. It closes only with its table.
func TestAssignmentKeepsALearner(t *testing.T) {
	t.Parallel()
	c, _ := servingAlone(t)
	primary, g := proto.NodeID{5}, proto.GPID{App: 3}
	app := proto.AppInfo{Status: proto.AppAvailable, AppID: g.App, AppName: "u", AppType: "pegasus", PartitionCount: 1, MaxReplicaCount: 3}
	onShard(c.Node, 0, func(sh *Shard) {
		sh.handleMessage(primary, &proto.ReplMessage{Type: proto.ReplLearnInvite, Learner: true, GPID: g, Ballot: 1, Primary: primary})
		(&assignment{apps: []proto.AppInfo{app}}).deliver(sh)
	})
	testenv.Eventually(t, "the replica to learn", func() bool {
		return onPartition(c.Node, g, func(p *partition) bool {
			return p != nil && p.replica != nil && p.replica.Role() == consensus.Learner
		})
	})
	onShard(c.Node, 0, func(sh *Shard) {
		p := sh.partitions[g]
		(&assignment{complete: true, apps: []proto.AppInfo{app}}).deliver(sh)
		if !p.life.Open() {
			t.Error("a complete list has closed the learner")
		}
		app.Status = proto.AppDropped
		(&assignment{apps: []proto.AppInfo{app}}).deliver(sh)
		if p.life.Open() {
			t.Error("the learner of a dropped table is open")
		}
	})
}

// A replica whose store is being replaced counts as a learner.
func TestAssignmentKeepsAReplicaDuringAnInstall(t *testing.T) {
	t.Parallel()
	c, config := servingAlone(t)
	testenv.Eventually(t, "the store to have no users", func() bool {
		return onPartition(c.Node, config.GPID, func(p *partition) bool {
			// Only the state changes, and only within this turn of the loop.
			defer func(saved driver.Life) { p.life = saved }(p.life)
			if !p.life.Want(driver.Install) || !p.life.Begin(driver.Install) {
				return false
			}
			listOf(true).deliver(p.shard)
			if p.life.State() != driver.Replacing {
				t.Errorf("the replica is in state %v", p.life.State())
			}
			return true
		})
	})
}

// A failed replica is set aside when its group has gone on without it, and no earlier.
func TestAssignmentReleasesAFailedReplica(t *testing.T) {
	t.Parallel()
	c, config := servingAlone(t)
	c.Quiet()
	testenv.Eventually(t, "the store to have no users", func() bool {
		return onPartition(c.Node, config.GPID, func(p *partition) bool {
			if p.life.Busy() {
				return false
			}
			p.life.Fail("test")
			listOf(false, later(config, 1, config.Primary)).deliver(p.shard)
			if p.life.Doing() == driver.SetAside {
				t.Error("a member is being set aside")
			}
			listOf(false, later(config, 2, proto.NodeID{5})).deliver(p.shard)
			if p.life.Doing() != driver.SetAside {
				t.Error("the released replica stays")
			}
			return true
		})
	})
}

// A restore ends when another server leads the partition.
func TestAssignmentEndsASupersededRestore(t *testing.T) {
	t.Parallel()
	c, config := servingAlone(t)
	onShard(c.Node, 0, func(sh *Shard) {
		p := sh.partitions[config.GPID]
		p.tasks.endRestore = func() {}
		listOf(false, later(config, 1, proto.NodeID{5})).deliver(sh)
		if p.life.State() != driver.Closing {
			t.Errorf("the replica is in state %v", p.life.State())
		}
	})
}

// The last assignment that arrives while a replica closes decides whether it opens again.
func TestAssignmentWhileClosing(t *testing.T) {
	t.Parallel()
	for name, withdrawal := range map[string]func(proto.PartitionConfig) *assignment{
		"named again":        nil,
		"then omitted":       func(proto.PartitionConfig) *assignment { return listOf(true) },
		"then moved":         func(c proto.PartitionConfig) *assignment { return listOf(false, later(c, 1, proto.NodeID{5})) },
		"then table dropped": droppedTable,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, config := servingAlone(t)
			next := later(config, 1, proto.NodeID{5})
			next.Secondaries = []proto.NodeID{config.Primary}
			app := fixture.Get(c.Meta, func() proto.AppInfo { return c.Meta.Apps[1] })
			app.Envs = map[string]string{"default_ttl": "77"}
			var old *partition
			onShard(c.Node, 0, func(sh *Shard) {
				old = sh.partitions[config.GPID]
				listOf(true).deliver(sh)
				(&assignment{apps: []proto.AppInfo{app}, partitions: []proto.PartitionConfig{next}}).deliver(sh)
				if withdrawal != nil {
					withdrawal(next).deliver(sh)
				}
			})
			testenv.Eventually(t, "the replica to close", func() bool {
				return onPartition(c.Node, config.GPID, func(p *partition) bool { return p != old })
			})
			if withdrawal != nil {
				if onPartition(c.Node, config.GPID, func(p *partition) bool { return p != nil }) {
					t.Error("the replica has opened again")
				}
				return
			}
			c.awaitRole(config.GPID, consensus.Secondary, next.Ballot)
			if ttl := onPartition(c.Node, config.GPID, func(p *partition) int { return int(p.env.DefaultTTL) }); ttl != 77 {
				t.Errorf("the reopened replica has a default TTL of %d, want 77", ttl)
			}
		})
	}
}

func droppedTable(c proto.PartitionConfig) *assignment {
	return &assignment{apps: []proto.AppInfo{{AppID: c.GPID.App, Status: proto.AppDropped}}, partitions: []proto.PartitionConfig{c}}
}

// closedAlone is servingAlone after the replica has closed.
func closedAlone(t *testing.T) (*cluster, proto.PartitionConfig) {
	c, config := servingAlone(t)
	onShard(c.Node, 0, listOf(true).deliver)
	testenv.Eventually(t, "the replica to close", func() bool {
		return onPartition(c.Node, config.GPID, func(p *partition) bool { return p == nil })
	})
	return c, config
}

func TestAssignmentClosesAnOpeningReplica(t *testing.T) {
	t.Parallel()
	c, config := closedAlone(t)
	onShard(c.Node, 0, func(sh *Shard) {
		listOf(false, config).deliver(sh)
		p := sh.partitions[config.GPID]
		listOf(true).deliver(sh)
		if p.life.State() != driver.Closing {
			t.Errorf("the replica is in state %v", p.life.State())
		}
	})
}

// A configuration that arrives while the directory is being discarded applies afterwards.
func TestAssignmentWaitsForADiscard(t *testing.T) {
	t.Parallel()
	c, config := closedAlone(t)
	next := later(config, 1, proto.NodeID{5})
	next.Secondaries = []proto.NodeID{config.Primary}
	onShard(c.Node, 0, func(sh *Shard) {
		// The record has a higher ballot than this order, so the directory stays.
		(&discard{proto.Discard{GPID: config.GPID, Ballot: config.Ballot - 1}}).deliver(sh)
		listOf(false, next).deliver(sh)
		if sh.partitions[config.GPID] != nil {
			t.Error("the replica opens during the discard")
		}
	})
	c.awaitRole(config.GPID, consensus.Secondary, next.Ballot)
}

// A closed replica stays closed for a configuration that gives it no role.
func TestAssignmentWithoutARoleOpensNothing(t *testing.T) {
	t.Parallel()
	c, config := closedAlone(t)
	onShard(c.Node, 0, func(sh *Shard) {
		for name, a := range map[string]*assignment{
			"another server": listOf(false, later(config, 1, proto.NodeID{5})),
			"no ballot":      listOf(false, later(config, -config.Ballot, config.Primary)),
			"dropped table":  droppedTable(config),
		} {
			a.deliver(sh)
			if sh.partitions[config.GPID] != nil {
				t.Errorf("%s: the replica is being opened", name)
			}
		}
	})
}

// A server that shuts down closes its replicas itself, after it has handed them over.
func TestAssignmentIsIgnoredDuringShutdown(t *testing.T) {
	t.Parallel()
	c, config := servingAlone(t)
	onShard(c.Node, 0, func(sh *Shard) {
		for name, phase := range map[string]*bool{"draining": &sh.draining, "stopped": &sh.stopped} {
			*phase = true
			listOf(true).deliver(sh)
			*phase = false
			if !sh.partitions[config.GPID].life.Open() {
				t.Errorf("a list has closed the replica of a %s shard", name)
			}
		}
	})
}

// A process that meta has replaced by a newer one loses its connections.
func TestAssignmentDisconnectsAReplacedPeer(t *testing.T) {
	t.Parallel()
	c, _ := servingAlone(t)
	peer := proto.NodeID{5}
	admit := func(incarnation int64) {
		onShard(c.Node, 0, (&assignment{nodes: []proto.PeerNode{{Node: peer, Incarnation: incarnation}}}).deliver)
	}
	connected := func() (found bool) {
		onShard(c.Node, 0, func(sh *Shard) {
			sh.loop.EachSession(func(s *loop.Session) {
				st, ok := s.State.(*session.State)
				found = found || ok && st.Peer == peer
			})
		})
		return found
	}
	admit(1)
	conn, err := net.Dial("tcp", c.Opts.Listen)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	frame, mark := proto.AppendPeerFrame(nil, proto.PeerIntro, 0, 1)
	if _, err := conn.Write(proto.FinishPeerFrame(proto.Marshal(frame, &proto.NodeIntro{Node: peer, Incarnation: 1}), mark)); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the peer to connect", connected)
	admit(1)
	if !connected() {
		t.Fatal("the admitted process was disconnected")
	}
	admit(2)
	testenv.Eventually(t, "the replaced process to be disconnected", func() bool { return !connected() })
}

// A list without servers says nothing about them, even if its replicas are complete.
func TestAssignmentWithoutServersKeepsThePeers(t *testing.T) {
	t.Parallel()
	c, config := servingAlone(t)
	peer := proto.NodeID{5}
	onShard(c.Node, 0, func(sh *Shard) {
		(&assignment{nodes: []proto.PeerNode{{Node: peer}}}).deliver(sh)
		listOf(true, config).deliver(sh)
		if !slices.Contains(sh.peers.Nodes(), peer) {
			t.Error("the peer was forgotten")
		}
	})
}

func TestDropAndRecallInQuickSuccession(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	c.Table(1, 4, map[string]string{"default_ttl": "3600"})
	fixture.Fill(c.Dial(), 1, 4, 20, "v")
	for range 5 {
		c.Meta.SetStatus(1, proto.AppDropped)
		c.Meta.SetStatus(1, proto.AppAvailable)
		c.Served(1, 4)
	}
	// What was served may still have been the table before the last drop. This comes after it.
	c.Meta.SetEnvs(1, map[string]string{"default_ttl": "3601"})
	for i := range int32(4) {
		testenv.Eventually(t, "the newest settings are there", func() bool {
			return onPartition(c.Node, proto.GPID{App: 1, Part: i}, func(p *partition) bool {
				return p != nil && p.settings.DefaultTTL == 3601 && p.mayRead(false)
			})
		})
	}
	fixture.CheckFill(c.Dial(), 1, 4, 20, "v")
	c.Quiet()
}

// Configurations that come out of order: the newest stands, and the ballot on disk never goes back.
func TestStaleConfigurationIsIgnored(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 1, nil)
	g := proto.GPID{App: 1}
	me := c.Node.ID()
	config := func(b proto.Ballot, who proto.NodeID) proto.PartitionConfig {
		return proto.PartitionConfig{GPID: g, Ballot: b, Primary: who}
	}
	c.Meta.Push(proto.PeerAssign, &proto.Assignments{Revision: 5, Partitions: []proto.PartitionConfig{
		config(7, me), config(5, proto.NodeID{9}), config(6, proto.NodeID{9}), config(1, proto.NodeID{9}),
	}})
	testenv.Eventually(t, "the newest is adopted", func() bool {
		return onPartition(c.Node, g, func(p *partition) bool { return p.assigned.Durable() == 7 && p.replica.Ballot() == 7 })
	})
	c.Quiet()
	c.Dial().Put(1, 1, "k", "s", "v")
	r, err := onPartition(c.Node, g, func(p *partition) datadir.Replica { return p.dir }).ReadRecord()
	if err != nil || r.Ballot != 7 {
		t.Errorf("on disk: ballot %d, %v", r.Ballot, err)
	}
	// Taken away: not served, then given back.
	c.Meta.Push(proto.PeerAssign, &proto.Assignments{Revision: 6, Partitions: []proto.PartitionConfig{config(8, proto.NodeID{9})}})
	cl := c.Dial()
	testenv.Eventually(t, "the role is gone", func() bool {
		r := cl.Call(proto.CodeGet, g, 0, fixture.KeyArgs("k", "s"))
		return r.Code() == proto.ErrInvalidState
	})
	c.Meta.Push(proto.PeerAssign, &proto.Assignments{Revision: 7, Partitions: []proto.PartitionConfig{config(9, me)}})
	c.Served(1, 1)
	if v, ok := cl.Get(1, 1, "k", "s"); !ok || v != "v" {
		t.Errorf("after the role came back: %q, %v", v, ok)
	}
	c.Quiet()
}
