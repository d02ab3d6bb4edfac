package shard

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/consensus"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest/fixture"
)

// restartUnassigned leaves partition 1.0 as a release without UUIDs has stored it, open and
// inactive. It returns a configuration that makes the replica a secondary, since a restarted
// primary would need an answer from meta.
func restartUnassigned(c *cluster) proto.PartitionConfig {
	c.Table(1, 1, nil)
	g := proto.GPID{App: 1}
	config := fixture.Get(c.Meta, func() proto.PartitionConfig { c.Meta.Silent = true; return c.Meta.Parts[g] })
	c.Restart(1)
	config.Primary, config.Secondaries = proto.NodeID{5}, []proto.NodeID{config.Primary}
	return config
}

// A replica takes its role only when the table UUID is in its record, whether the UUID arrives
// with the configuration or during the write of its ballot.
func TestRoleWaitsForTheTableUUID(t *testing.T) {
	t.Parallel()
	for name, newBallots := range map[string]proto.Ballot{"same ballot": 0, "during a ballot write": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, uuid := newCluster(t, 1), proto.TableUUID{7}
			config := restartUnassigned(c)
			config.Ballot += newBallots
			onShard(c.Node, 0, func(sh *Shard) {
				a := assignment{partitions: []proto.PartitionConfig{config}}
				if newBallots > 0 {
					a.deliver(sh)
				}
				a.settings = []proto.TableSettings{{AppID: 1, Table: uuid}}
				a.deliver(sh)
			})
			testenv.Eventually(t, "the replica to be a secondary", func() bool {
				return onPartition(c.Node, config.GPID, func(p *partition) bool {
					if p.replica.Role() != consensus.Secondary {
						return false
					}
					if stored := p.dir.TableIdentity().UUID; stored != uuid {
						t.Errorf("the secondary has stored UUID %q, want %q", stored, uuid)
					}
					return true
				})
			})
		})
	}
}

// While node.json cannot be written a replica takes no role, and does not fail either.
func TestRoleWaitsForTheClusterUUID(t *testing.T) {
	t.Parallel()
	for name, newBallots := range map[string]proto.Ballot{"same ballot": 0, "new ballot": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, uuid := newCluster(t, 1), proto.ClusterUUID{7}
			config := restartUnassigned(c)
			config.Ballot += newBallots
			file := filepath.Join(c.Dir, "node.json")
			obstacle := file + ".tmp"
			if err := os.MkdirAll(filepath.Join(obstacle, "child"), 0o755); err != nil {
				t.Fatal(err)
			}
			onShard(c.Node, 0, func(*Shard) {
				(&metaServer{c.Node}).Assign(&proto.Assignments{Cluster: uuid, Partitions: []proto.PartitionConfig{config}}, false)
			})
			testenv.Eventually(t, "a write to fail", func() bool {
				return onPartition(c.Node, config.GPID, func(p *partition) bool {
					if !p.life.Open() || p.replica.Role() != consensus.Inactive {
						t.Errorf("the replica is %v without a stored cluster UUID", p.status())
						return true
					}
					return len(p.shard.retries) > 0
				})
			})
			// In one step, because the server's next attempt replaces an empty directory.
			if err := os.Rename(obstacle, filepath.Join(t.TempDir(), "obstacle")); err != nil {
				t.Fatal(err)
			}
			c.awaitRole(config.GPID, consensus.Secondary, config.Ballot)
			if text, err := os.ReadFile(file); err != nil || !strings.Contains(string(text), uuid.String()) {
				t.Errorf("node.json lacks the cluster UUID: %v\n%s", err, text)
			}
		})
	}
}

// A new UUID costs one write of the record, which includes a new ballot. Concurrent writes would
// share a temporary file, and the directory of a closing replica may be moved.
func TestTableUUIDIsWrittenOnce(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		newBallots proto.Ballot
		closing    bool
		writes     int
	}{"same ballot": {writes: 1}, "new ballot": {newBallots: 1, writes: 1}, "closing": {closing: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 1)
			config := restartUnassigned(c)
			config.Ballot += tc.newBallots
			release := occupy(t, c.Node.recording, recordingWorkers)
			onShard(c.Node, 0, func(sh *Shard) {
				p := sh.partitions[config.GPID]
				if tc.closing {
					p.close()
				}
				a := listOf(false, config)
				a.settings = []proto.TableSettings{{AppID: 1, Table: proto.TableUUID{7}}}
				a.deliver(sh)
				p.assigned.adopt()
				if n := c.Node.recording.Stats().Depth; n != tc.writes {
					t.Errorf("%d writes of the record, want %d", n, tc.writes)
					return
				}
				if tc.closing {
					return
				}
				// No second write can start while this function blocks the loop.
				release()
				if err := testenv.Poll(testenv.Timeout, func() error {
					if r, err := p.dir.ReadRecord(); err != nil || r.Table.IsZero() || r.Ballot != config.Ballot {
						return fmt.Errorf("the record is %+v: %v", r, err)
					}
					return nil
				}); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
