package redisserver

import (
	"crypto/sha256"
	"encoding/hex"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/clientlib/route"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/routes"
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

// routingTimeout is how long a command waits for a newer routing table.
const routingTimeout = time.Second

// await retries the current command soon, unless it has already waited for patience.
func (c *Conn) await(patience time.Duration) (waits bool) {
	if c.asking == 0 {
		c.asking = max(c.host.Now(), 1)
	}
	if c.host.Now()-c.asking >= int64(patience) {
		return false
	}
	c.host.After(againPause, func() {
		if !c.closed {
			c.unstall()
		}
	})
	return true
}

// recent returns false while the current command has to wait for a newer routing table.
func (c *Conn) recent(view *routes.View) bool {
	return c.db.table.Recent(view) || !c.await(routingTimeout)
}

// redirect refuses a command with MOVED if another server is the primary for a key's slot. If the
// slot has no primary, the command waits here.
func (c *Conn) redirect(key []byte) verdict {
	view, slot := c.db.table.View(), keystore.Slot(key)
	if view.Map == nil || view.Gone != proto.ErrOK {
		return proceed
	}
	owner := ownerOf(view.Map, slot)
	if owner == "" || owner == c.server.Address {
		return proceed
	}
	if !c.recent(view) {
		return postpone
	}
	n := c.server.nodeAt(owner)
	return verdict("MOVED " + strconv.Itoa(slot) + " " + n.Host + ":" + strconv.Itoa(n.Port))
}

func ownerOf(m *route.Map, slot int) string {
	return m.Entries[m.Partition(keystore.SlotHash(slot))].Primary
}

// nodeAt returns the server at an address. The routing table has only the address, so the ID is
// derived from it.
func (s *Server) nodeAt(address string) Node {
	host, port, _ := net.SplitHostPort(address)
	n, _ := strconv.Atoi(port)
	id := sha256.Sum256([]byte(address))
	return Node{ID: hex.EncodeToString(id[:20]), Host: host, Port: n + s.Apart}
}

// lists reports whether whole-table commands on this server cover a partition. Redis Cluster
// clients ask each server for its share.
func (s *Server) lists(t *routes.Table, m *route.Map, part int32) bool {
	return !m.RedisSlots || !s.reachesClusterClients(t) || s.shareOf(m, part) == s.Address
}

// reachesClusterClients reports whether clients in cluster mode, which have no SELECT, use a table.
// Another table must not claim to be a cluster: its client would reconnect and write to the first.
func (s *Server) reachesClusterClients(t *routes.Table) bool { return t.Name == s.Tables[0] }

// shareOf returns the server announced for a partition of a slot-layout table. Clients refuse to
// work while a slot has no owner, so this server stands in for a missing primary.
func (s *Server) shareOf(m *route.Map, part int32) string {
	if primary := m.Entries[part].Primary; primary != "" {
		return primary
	}
	return s.Address
}

// share is a server with its slot ranges, each as first and last slot.
type share struct {
	Node
	runs     [][2]int
	replicas []Node
}

// nodes returns the owner, followed by its replicas.
func (s *share) nodes() []Node { return append([]Node{s.Node}, s.replicas...) }

func (d *database) shares(host Host) (all []share) {
	m := d.table.View().Map
	if m == nil || !m.RedisSlots {
		nodes := host.Nodes()
		return []share{{Node: nodes[0], runs: [][2]int{{0, keystore.Slots - 1}}, replicas: nodes[1:]}}
	}
	all = []share{{Node: d.server.nodeAt(d.server.Address)}}
	at := map[string]int{d.server.Address: 0}
	for slot := range keystore.Slots {
		address := d.server.shareOf(m, m.Partition(keystore.SlotHash(slot)))
		i, met := at[address]
		if !met {
			i, at[address] = len(all), len(all)
			all = append(all, share{Node: d.server.nodeAt(address)})
		}
		if runs := all[i].runs; len(runs) > 0 && runs[len(runs)-1][1] == slot-1 {
			runs[len(runs)-1][1] = slot
		} else {
			all[i].runs = append(runs, [2]int{slot, slot})
		}
	}
	return all
}

// self returns this server's ID in the announced topology.
func (d *database) self() string {
	if d.layout.BySlot {
		return d.server.nodeAt(d.server.Address).ID
	}
	return d.server.Self
}

func cluster(c *Conn, words [][]byte, w *resp.Writer) {
	switch sub := strings.ToUpper(string(words[1])); {
	case c.db.standalone():
		w.Error("ERR This instance has cluster support disabled")
	case sub == "SLOTS":
		tellSlots(c.db.shares(c.host), w)
	case sub == "SHARDS":
		tellShards(c.db.shares(c.host), w)
	case sub == "NODES":
		tellNodes(c.db.shares(c.host), c.db.self(), w)
	case sub == "INFO":
		shares := c.db.shares(c.host)
		size, known := strconv.Itoa(len(shares)), strconv.Itoa(len(shares)+len(shares[0].replicas))
		w.Verbatim("cluster_enabled:1\r\ncluster_state:ok\r\ncluster_slots_assigned:16384\r\ncluster_slots_ok:16384\r\ncluster_slots_pfail:0\r\n" +
			"cluster_slots_fail:0\r\ncluster_known_nodes:" + known + "\r\ncluster_size:" + size + "\r\n")
	case sub == "MYID":
		w.Text(c.db.self())
	case sub == "KEYSLOT" && len(words) == 3:
		w.Int(int64(keystore.Slot(words[2])))
	default:
		w.Error("ERR unknown subcommand '" + string(words[1]) + "'")
	}
}

func tellSlots(shares []share, w *resp.Writer) {
	type run struct {
		slots [2]int
		of    *share
	}
	var runs []run
	for i := range shares {
		for _, r := range shares[i].runs {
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

func tellNodes(shares []share, self string, w *resp.Writer) {
	var text strings.Builder
	for i, s := range shares {
		role, runs := "master -", s.runs
		for _, n := range s.nodes() {
			if n.ID == self {
				role = "myself," + role
			}
			port := strconv.Itoa(n.Port)
			text.WriteString(n.ID + " " + net.JoinHostPort(n.Host, port) + "@" + port + " " + role +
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

func tellShards(shares []share, w *resp.Writer) {
	w.Array(len(shares))
	for _, s := range shares {
		w.Map(2)
		w.Text("slots")
		w.Array(2 * len(s.runs))
		for _, r := range s.runs {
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
