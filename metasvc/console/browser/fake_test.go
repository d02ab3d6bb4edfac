package browser

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/metasvc/console"
	"pegasus/netcore/proto"
)

// A fake is a meta server of a cluster that no test machine could run: as large, as small and as
// oddly named as wanted. It serves the pages of the console and what they ask for, in the types of
// the API.
type fake struct {
	*httptest.Server
	mu      sync.Mutex
	over    console.Overview
	tables  map[string]console.Partitions
	events  []console.Event
	backups console.Backups
	history console.History
	more    map[string]any // answers by path
}

// size is how much of everything there is, and how long the names are.
type size struct {
	nodes, tables, partitions int
	host, table               string // formats of their names, with a place for the number
}

const (
	longHost  = "pegasus-replica-%03d.storage.eu-central-1.internal.example.com"
	longTable = "shop_orders_archive_of_the_european_region_and_all_its_warehouses_%d"
	// rude is user-chosen text that a page must not interpret as markup.
	rude = `<b>bold</b><img src=x onerror="window.hurt=1"> "quoted" & 'so' שלום עולם ` + "\u202ereversed"
)

// flooded is the queue of the first table on the first node.
var flooded = console.Queue{Delay: 3_200_000, Queued: 58, Shed: 1200, BusyPercent: 197}

func newFake(t *testing.T, z size) *fake {
	f := &fake{tables: map[string]console.Partitions{}}
	f.Server = httptest.NewServer(http.HandlerFunc(f.serve))
	t.Cleanup(f.Close)
	self := strings.TrimPrefix(f.URL, "http://")
	now := time.Now()
	host := func(i int) string {
		return fmt.Sprintf(z.host, (i%z.nodes+z.nodes)%z.nodes+1) + ":34801"
	}
	o := &f.over
	*o = console.Overview{
		Cluster: "orders-eu", Version: "1.4.0 (9ef6a37b0c1d)", Leader: self, Metas: []string{self}, Level: "steady", WantedLevel: "steady",
		Changes: true, Revision: 81234, Concerns: []console.Concern{}, Jobs: []proto.Job{}, Hot: []console.Hot{},
	}
	load := func(i int) (console.Traffic, console.Latency) {
		n := int64(i%7+1) * 1234
		return console.Traffic{Reads: n, Writes: n / 3, ReadBytes: n * 100, WriteBytes: n * 90},
			console.Latency{ReadP50: 212 + n/50, ReadP99: 1400 + n, WriteP50: 830 + n/20, WriteP99: 14200 + n}
	}
	replicas := 0
	for i := range z.tables {
		p := console.Partitions{Table: console.Table{
			ID: int32(i + 1), Name: fmt.Sprintf(z.table, i+1), Status: "available", Partitions: int32(z.partitions), Want: 3, MinWrite: 2,
			Health: map[string]int{"healthy": z.partitions}, Bytes: int64(z.partitions) << 31, Created: now.Add(-90 * 24 * time.Hour).Unix(),
			Envs: map[string]string{"replica.slow_query_threshold": "50", "default_ttl": "604800"},
		}}
		if i == 0 {
			p.Table.Envs["owner"] = rude
		}
		p.Table.Measured = z.partitions
		if i != 1 { // the second one is idle
			p.Table.Traffic, p.Table.Latency = load(i)
		}
		for j := range z.partitions {
			row := console.Partition{
				Index: int32(j), Ballot: int64(j%5 + 3), Primary: host(j), Secondaries: []string{}, Learners: []string{}, Hot: []console.Hot{},
				Health: "healthy", Bytes: 1 << 31, Measured: true,
			}
			for k := 1; k < min(3, z.nodes); k++ {
				row.Secondaries = append(row.Secondaries, host(j+k))
			}
			if i != 1 {
				row.Traffic, row.Latency = load(j)
			}
			if i == 0 && j%97 == 0 {
				row.Health, row.Secondaries = "ill", row.Secondaries[:len(row.Secondaries)/2]
				row.Learners = []string{host(j + 2)}
				row.Doing = fmt.Sprintf("waiting another 9m48s for %s to return before copying the replica to another node", host(j+2))
				o.Concerns = append(o.Concerns, console.Concern{GPID: fmt.Sprintf("1.%d", j), Table: p.Table.Name, Health: "ill", Doing: row.Doing})
				p.Table.Health["healthy"]--
				p.Table.Health["ill"]++
			}
			p.Partitions = append(p.Partitions, row)
			replicas += 3
		}
		if i == 0 {
			p.Table.Queue, p.Queues = flooded, []console.TableQueue{{Table: p.Table.Name, Node: host(0), Queue: flooded}}
		}
		o.Tables = append(o.Tables, p.Table)
		f.tables[p.Table.Name] = p
	}
	for i := range z.nodes {
		n := console.Node{
			ID: fmt.Sprintf("%016x", 0x5a17c0de+i), Address: host(i), Zone: fmt.Sprintf("eu-central-1%c", 'a'+i%3), Version: "1.4.0 (9ef6a37b0c1d)",
			Mode: "in service", Alive: true, Connected: true, Shards: 8, Primaries: replicas / 3 / z.nodes, Replicas: replicas / z.nodes,
			Measured: true, Bytes: int64(replicas/z.nodes) << 31,
		}
		n.Traffic, n.Latency = load(i)
		for d := range 4 {
			n.Disks = append(n.Disks, console.Disk{
				Tag: fmt.Sprintf("nvme%d", d+1), Dir: fmt.Sprintf("/var/lib/pegasus/replica/nvme%d", d+1), CapacityMB: 3_600_000,
				AvailableMB: int64(900_000 + 300_000*d), Status: "normal", Replicas: n.Replicas / 4, Bytes: n.Bytes / 4,
			})
		}
		if i == z.nodes-1 && i > 0 { // a dead node has reported nothing
			n.Measured = false
			n.Met, n.Alive, n.Connected, n.SilentMS, n.Disks, n.Bytes = true, false, false, 754_000, []console.Disk{}, 0
			n.Traffic, n.Latency = console.Traffic{}, console.Latency{}
		}
		o.Nodes = append(o.Nodes, n)
	}
	o.Nodes[0].Zone, o.Nodes[0].Queue = rude, flooded
	o.Hot = append(o.Hot, console.Hot{Table: o.Tables[0].Name, GPID: "1.0", Node: host(0), HashKey: rude, PerSec: 4321, Percent: 44})
	o.Jobs = append(o.Jobs, proto.Job{ID: 7, Kind: "drain", Node: host(1), Status: "failed", Unit: "replicas", Reason: rude, Started: now.Unix(), Ended: now.Unix()})
	f.backups = console.Backups{Backups: []console.Backup{{ID: now.UnixMilli(), Status: "failed", Tables: []string{o.Tables[0].Name}, Provider: "s3", Reason: rude}}, Policies: []console.BackupPolicy{
		{Name: "every-night", Provider: "s3", Tables: []string{o.Tables[0].Name, rude}, Keep: 7, Next: now.UnixMilli(), Waiting: rude}}}
	for i, name := range []string{fmt.Sprintf(z.table, 1), "old_sessions"} { // the first name has been given to another table
		o.Tables = append(o.Tables, console.Table{
			ID: int32(100 + i), Name: name, Status: "dropped", Partitions: 8, Want: 3, Health: map[string]int{},
			Dropped: now.Add(-time.Hour).Unix(), Expires: now.Add(6 * 24 * time.Hour).Unix(),
		})
	}
	f.happen(now, z)
	f.history = busyHour(now)
	return f
}

// happen simulates a node's death, with one event for each of its partitions.
func (f *fake) happen(now time.Time, z size) {
	tell := func(before time.Duration, kind, format string, args ...any) {
		n := int64(len(f.events) + 1)
		f.events = append(f.events, console.Event{Seq: n, At: now.Add(-before).UnixMilli(), Kind: kind, Text: fmt.Sprintf(format, args...)})
	}
	gone, table := f.over.Nodes[z.nodes-1].Address, f.over.Tables[0].Name
	tell(3*time.Hour, "meta", "%s became the meta leader", f.over.Leader)
	tell(2*time.Hour, "table", "table %s created: %d partitions, 3 replicas each", table, z.partitions)
	tell(754*time.Second, "node", "%s stopped responding and is considered dead", gone)
	for i := range 31 {
		by := f.over.Nodes[i%max(1, z.nodes-1)].Address
		tell(753*time.Second-time.Duration(i)*time.Second, "partition", "%s/%d: %s left (requested by %s, ballot %d)", table, i, gone, by, 4+i%2)
	}
	for i := range 31 {
		by := f.over.Nodes[1+i%max(1, z.nodes-2)].Address
		tell(700*time.Second-time.Duration(i)*time.Second, "guardian", "%s/%d: asked %s to add %s", table, i, by, f.over.Nodes[0].Address)
	}
}

func (f *fake) serve(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if name, ok := strings.CutPrefix(r.URL.Path, "/console/"); ok {
		page, ok := console.Page(name)
		if !ok {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", page.ContentType)
		_, _ = w.Write(page.Body)
		return
	}
	say := func(what any) {
		var after int
		_, _ = fmt.Sscan(r.URL.Query().Get("after"), &after) // 0 without one
		head, err := json.Marshal(console.Head{Now: time.Now().UnixMilli(), News: &console.News{Events: f.events[after:], LastEvent: int64(len(f.events))}})
		if err == nil {
			var body []byte
			if body, err = json.Marshal(what); err == nil {
				w.Header().Set("Content-Type", "application/json")
				_, err = fmt.Fprintf(w, "%s,%s", head[:len(head)-1], body[1:])
			}
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	}
	if answer, ok := f.more[r.URL.Path]; ok {
		say(answer)
		return
	}
	switch r.URL.Path {
	case "/api/v1/overview":
		say(f.over)
	case "/api/v1/me":
		_, _ = w.Write([]byte(`{"login": "off", "name": "", "cluster": ["settings", "control"], "token": "", "private": true}`))
	case "/api/v1/map":
		say(f.clusterMap())
	case "/api/v1/history", "/api/v1/table/history":
		say(f.history)
	case "/api/v1/backups":
		say(f.backups)
	case "/api/v1/metas":
		say(console.Metas{Cluster: f.over.Cluster, Self: f.over.Leader, Leader: f.over.Leader, Members: []console.Meta{{Address: f.over.Leader, State: "alive", Vote: true}}})
	case "/api/v1/table":
		if p, ok := f.tables[r.URL.Query().Get("name")]; ok {
			say(p)
			return
		}
		http.Error(w, fmt.Sprintf("table not found: %q", r.URL.Query().Get("name")), http.StatusNotFound)
	case "/api/v1/node":
		for _, n := range f.over.Nodes {
			if n.Address == r.URL.Query().Get("address") {
				say(console.NodeReplicas{Node: n, Replicas: f.replicasOf(n.Address), Queues: f.queuesOf(n.Address)})
				return
			}
		}
		http.NotFound(w, r)
	default:
		http.NotFound(w, r)
	}
}

func (f *fake) queuesOf(address string) (list []console.TableQueue) {
	for _, t := range f.tables {
		for _, q := range t.Queues {
			if q.Node == address {
				list = append(list, q)
			}
		}
	}
	return list
}

func (f *fake) replicasOf(address string) (list []console.Replica) {
	for _, t := range f.over.Tables {
		if t.Status != "available" {
			continue
		}
		for _, p := range f.tables[t.Name].Partitions {
			role := "secondary"
			if p.Primary == address {
				role = "primary"
			} else if !strings.Contains(strings.Join(p.Secondaries, " "), address) {
				continue
			}
			list = append(list, console.Replica{
				GPID: fmt.Sprintf("%d.%d", t.ID, p.Index), Table: t.Name, Role: role, Ballot: p.Ballot, Disk: "nvme1", Bytes: p.Bytes,
				Traffic: p.Traffic, Latency: p.Latency, Measured: true,
			})
		}
	}
	return list
}

func (f *fake) clusterMap() console.Map {
	m := console.Map{}
	at := map[string]int{}
	for i, n := range f.over.Nodes {
		m.Nodes = append(m.Nodes, n.Address)
		at[n.Address] = i
	}
	for _, t := range f.over.Tables {
		if t.Status != "available" {
			continue
		}
		row := console.MapTable{ID: t.ID, Name: t.Name}
		for _, p := range f.tables[t.Name].Partitions {
			members := []int{at[p.Primary]}
			for _, s := range p.Secondaries {
				members = append(members, at[s])
			}
			row.Members, row.Learners, row.Health = append(row.Members, members), append(row.Learners, len(members)), append(row.Health, 0)
		}
		m.Tables = append(m.Tables, row)
	}
	return m
}
