package redisserver

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/clientlib/route"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/network/routes"
	"pegasus/shard/internal/redis/sentinel"
)

// The Redis Cluster topology. In a slot-layout table a slot belongs to one partition: its primary
// is announced as the owner, and other servers reply MOVED. In other tables the keys of a slot are
// spread over all partitions. There, one server is announced as the owner of all slots and the
// others as its replicas: any server lists all keys, and cluster clients add up all owners' keys.

// Node is a server as clients of Redis Cluster see it.
type Node struct {
	ID   string
	Host string
	Port int
}

// address is written as Redis does: an IPv6 host has no brackets.
func (n Node) address() string { return n.Host + ":" + strconv.Itoa(n.Port) }

// routingTimeout is how long a command waits for a newer routing table.
const routingTimeout = time.Second

// awaitMetadata schedules another try of the current command, which the caller must postpone. It
// returns false instead once the command has waited for limit.
func (c *Conn) awaitMetadata(limit time.Duration) (waits bool) {
	if c.metadataWaitStart == 0 {
		c.metadataWaitStart = max(c.host.Now(), 1)
	}
	if c.host.Now()-c.metadataWaitStart >= int64(limit) {
		return false
	}
	c.host.After(recheckInterval, func() {
		if !c.closed {
			c.resumeInput()
		}
	})
	return true
}

// routesAreUsable returns false while the current command has to wait for a newer routing table.
func (c *Conn) routesAreUsable(view *routes.View) bool {
	return c.db.table.Recent(view) || !c.awaitMetadata(routingTimeout)
}

// redirect refuses a command with MOVED if another server is the primary for its slot. If the
// slot has no primary, the command waits here; if that has no Redis port, it is forwarded.
func (c *Conn) redirect(cmd *command) verdict {
	view, slot := c.db.table.View(), keystore.Slot(cmd.placement.First)
	if view.Map == nil || view.Gone != proto.ErrOK {
		return proceed
	}
	e := &view.Map.Entries[view.Map.Partition(keystore.SlotHash(slot))]
	if e.Primary == "" || e.Primary == c.server.Address || c.readsAsReplica(cmd, view.Map, e) {
		return proceed
	}
	if !c.routesAreUsable(view) {
		return postpone
	}
	directory := c.server.Directory.Load()
	owner := c.server.memberAt(directory, e.Primary)
	if owner == nil || owner == directory.Self {
		return proceed
	}
	return verdict("MOVED " + strconv.Itoa(slot) + " " + nodeOf(owner, true).address())
}

// memberAt returns the server at an address of a routing table, or nil if it has announced no
// Redis address.
func (s *Server) memberAt(directory *sentinel.Directory, address string) *sentinel.Member {
	if address == s.Address {
		return directory.Self
	}
	return directory.At(address)
}

// nodeOf describes a server. In the slot layout all releases derive its ID from its native address.
func nodeOf(m *sentinel.Member, bySlot bool) Node {
	if bySlot {
		id := sha256.Sum256([]byte(m.Native))
		return Node{ID: hex.EncodeToString(id[:20]), Host: m.Host, Port: m.Port}
	}
	return Node{ID: sentinel.RunID(m.Node), Host: m.Host, Port: m.Port}
}

// coversPartition reports whether whole-table commands on this server cover a partition. Redis
// Cluster clients ask each server for its share.
func (s *Server) coversPartition(t *routes.Table, m *route.Map, partition int32) bool {
	if !m.RedisSlots || !s.reachesClusterClients(t) {
		return true
	}
	directory := s.Directory.Load()
	return s.announcedOwner(directory, m, partition) == directory.Self
}

// reachesClusterClients reports whether clients in cluster mode, which have no SELECT, use a table.
// Another table must not claim to be a cluster: its client would reconnect and write to the first.
func (s *Server) reachesClusterClients(t *routes.Table) bool { return t.Name == s.Databases()[0] }

// announcedOwner returns the server announced for a partition of a slot-layout table. Clients
// refuse to work while a slot has no owner, so this server stands in for a missing primary. For a
// primary without a Redis port, all servers name the same stand-in, so that its keys are listed
// once.
func (s *Server) announcedOwner(directory *sentinel.Directory, m *route.Map, partition int32) *sentinel.Member {
	primary := cmp.Or(m.Entries[partition].Primary, s.Address)
	return cmp.Or(s.memberAt(directory, primary), directory.Live[0])
}

// slotOwner is a server with its slot ranges, each as first and last slot.
type slotOwner struct {
	Node
	ranges   [][2]int
	replicas []Node
}

// nodes returns the owner, followed by its replicas.
func (s *slotOwner) nodes() []Node { return append([]Node{s.Node}, s.replicas...) }

func (d *database) slotOwners() (all []slotOwner) {
	m, directory := d.table.View().Map, d.server.Directory.Load()
	if m == nil || !m.RedisSlots {
		var nodes []Node
		for _, member := range directory.Live {
			nodes = append(nodes, nodeOf(member, false))
		}
		return []slotOwner{{Node: nodes[0], ranges: [][2]int{{0, keystore.Slots - 1}}, replicas: nodes[1:]}}
	}
	owners := make([]*sentinel.Member, len(m.Entries))
	for part := range owners {
		owners[part] = d.server.announcedOwner(directory, m, int32(part))
	}
	all = []slotOwner{{Node: nodeOf(directory.Self, true)}}
	at := map[*sentinel.Member]int{directory.Self: 0}
	for slot := range keystore.Slots {
		owner := owners[m.Partition(keystore.SlotHash(slot))]
		i, met := at[owner]
		if !met {
			i, at[owner] = len(all), len(all)
			all = append(all, slotOwner{Node: nodeOf(owner, true)})
		}
		if runs := all[i].ranges; len(runs) > 0 && runs[len(runs)-1][1] == slot-1 {
			runs[len(runs)-1][1] = slot
		} else {
			all[i].ranges = append(runs, [2]int{slot, slot})
		}
	}
	return all
}

// selfID returns this server's ID in the announced topology.
func (d *database) selfID() string { return nodeOf(d.server.Directory.Load().Self, d.layout.BySlot).ID }

func respondCluster(c *Conn, words [][]byte, w *resp.Writer) {
	switch sub := strings.ToUpper(string(words[1])); {
	case c.db.isStandalone():
		w.Error("ERR This instance has cluster support disabled")
	case sub == "SLOTS":
		writeClusterSlots(c.db.slotOwners(), w)
	case sub == "SHARDS":
		writeClusterShards(c.db.slotOwners(), w)
	case sub == "NODES":
		writeClusterNodes(c.db.slotOwners(), c.db.selfID(), w)
	case sub == "INFO":
		shares := c.db.slotOwners()
		size, known := strconv.Itoa(len(shares)), strconv.Itoa(len(shares)+len(shares[0].replicas))
		w.Verbatim("cluster_enabled:1\r\ncluster_state:ok\r\ncluster_slots_assigned:16384\r\ncluster_slots_ok:16384\r\ncluster_slots_pfail:0\r\n" +
			"cluster_slots_fail:0\r\ncluster_known_nodes:" + known + "\r\ncluster_size:" + size + "\r\n")
	case sub == "MYID":
		w.Text(c.db.selfID())
	case sub == "KEYSLOT" && len(words) == 3:
		w.Int(int64(keystore.Slot(words[2])))
	default:
		w.Error("ERR unknown subcommand '" + string(words[1]) + "'")
	}
}

func writeClusterSlots(shares []slotOwner, w *resp.Writer) {
	type run struct {
		slots [2]int
		of    *slotOwner
	}
	var runs []run
	for i := range shares {
		for _, r := range shares[i].ranges {
			runs = append(runs, run{r, &shares[i]})
		}
	}
	slices.SortFunc(runs, func(a, b run) int { return a.slots[0] - b.slots[0] })
	w.Array(len(runs))
	for _, r := range runs {
		w.Array(3 + len(r.of.replicas))
		w.Int(int64(r.slots[0]))
		w.Int(int64(r.slots[1]))
		for _, n := range r.of.nodes() {
			w.Array(4)
			w.Text(n.Host)
			w.Int(int64(n.Port))
			w.Text(n.ID)
			w.Map(0)
		}
	}
}

func writeClusterNodes(shares []slotOwner, self string, w *resp.Writer) {
	var text strings.Builder
	for i, s := range shares {
		role, runs := "master -", s.ranges
		for _, n := range s.nodes() {
			if n.ID == self {
				role = "myself," + role
			}
			text.WriteString(n.ID + " " + n.address() + "@" + strconv.Itoa(n.Port) + " " + role +
				" 0 0 " + strconv.Itoa(i+1) + " connected")
			for _, r := range runs {
				text.WriteString(" " + strconv.Itoa(r[0]) + "-" + strconv.Itoa(r[1]))
			}
			text.WriteByte('\n')
			role, runs = "slave "+s.ID, nil
		}
	}
	w.Verbatim(text.String())
}

func writeClusterShards(shares []slotOwner, w *resp.Writer) {
	w.Array(len(shares))
	for _, s := range shares {
		w.Map(2)
		w.Text("slots")
		w.Array(2 * len(s.ranges))
		for _, r := range s.ranges {
			w.Int(int64(r[0]))
			w.Int(int64(r[1]))
		}
		w.Text("nodes")
		w.Array(1 + len(s.replicas))
		role := "master"
		for _, n := range s.nodes() {
			w.Map(7)
			for _, word := range []string{"id", n.ID, "endpoint", n.Host, "ip", n.Host, "role", role, "health", "online"} {
				w.Text(word)
			}
			w.Text("port")
			w.Int(int64(n.Port))
			w.Text("replication-offset")
			w.Int(0)
			role = "replica"
		}
	}
}
