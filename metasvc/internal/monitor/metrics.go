package monitor

import (
	"os"
	"strconv"
	"strings"

	"pegasus/metasvc/core"
	backupctl "pegasus/metasvc/core/backup"
	"pegasus/metasvc/core/inspect"
	"pegasus/metasvc/internal/journal"
	"pegasus/metasvc/internal/server"
	"pegasus/metasvc/state"
	"pegasus/netcore/access"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/loop"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
)

// The metrics of a meta. A survey finds out what they are made of. The session that wants them
// reads no further request meanwhile.

// figures are what metrics are made of.
type figures struct {
	leading     bool
	revision    int64
	version     proto.ClusterVersion
	level       proto.MetaFunctionLevel
	alive, dead int
	tables      []tableFigures
	missing     map[string]int // tables of backup policies
	loop        loop.Stats
	journal     *journal.Journal // nil until it is open
	logins      bool             // login.mode is not "off"
	guests      server.AuthStats
	unknown     int   // connections of servers that are not known as members
	lost        int64 // records of the audit log
}

type tableFigures struct {
	id      int32
	name    string
	health  [inspect.HealthKinds]int
	load    tableLoad
	changes []int64 // of the configuration, by partition; only when they were asked for
	// archived is complete, and backup known, when all partitions were counted.
	archived backupctl.Archived
	backup   restorableAge
}

// tableLoad is how the requests of a table are spread over its partitions, per second.
type tableLoad struct{ largest, sum, partitions int64 }

func (l *tableLoad) mean() float64 { return float64(l.sum) / float64(max(l.partitions, 1)) }

// Figures finds them out. It runs in the lane.
func (w *Watcher) Figures(partitions bool) *figures {
	v, f := &server.Survey{Server: w.s}, &figures{}
	if !v.Turn(func() { *f = w.ownFigures() }) || !f.leading {
		return f
	}
	if !v.Tables(inspect.PartitionIterator{}, func(a *state.App, from, to int) bool {
		if a.Info.Status == proto.AppAvailable {
			w.countTable(f, a, from, to, partitions)
		}
		return true
	}) {
		f.leading, f.tables = false, nil
	}
	return f
}

// ownFigures are those that do not take long.
func (w *Watcher) ownFigures() figures {
	c := w.s.Core
	f := figures{
		leading: c.Role() == core.Leading, revision: c.State().Revision(), loop: w.s.Loop.Snapshot(), journal: w.s.Journal,
		logins: w.s.Options.Door.Mode() != access.Off, guests: w.s.Guests, unknown: w.s.Options.Door.UnauthenticatedPeers(), lost: w.s.Options.Audit.Lost(),
	}
	if !f.leading {
		return f
	}
	f.level, f.version = c.Level(), c.State().ClusterVersion()
	c.Inspect().EachAlive(func(id proto.NodeID, alive bool) {
		switch {
		case !c.State().Node(id).Address.IsValid(), c.Removed(id):
		case alive:
			f.alive++
		default:
			f.dead++
		}
	})
	f.missing = w.missing()
	return f
}

// countTable adds partitions of a table to the figures.
func (w *Watcher) countTable(f *figures, a *state.App, from, to int, partitions bool) {
	if from == 0 {
		f.tables = append(f.tables, tableFigures{id: a.Info.AppID, name: strings.ToValidUTF8(a.Info.AppName, "?")})
	}
	t := &f.tables[len(f.tables)-1]
	for i := from; i < to; i++ {
		t.health[w.s.Core.Inspect().Health(a, int32(i))]++
		if l := w.s.Core.Inspect().LoadOf(a, i); l != nil {
			requests := l.ReadsPerSec + l.WritesPerSec
			t.load.largest, t.load.sum = max(t.load.largest, requests), t.load.sum+requests
		}
		t.load.partitions++
		if partitions {
			t.changes = append(t.changes, int64(a.Partitions[i].Ballot))
		}
	}
	if w.s.Core.Backups().AddArchived(&t.archived, a, from, to); to == len(a.Partitions) {
		t.backup = w.backupFigures(a, t.archived)
	}
}

// families shows them to Prometheus.
func (f *figures) families(e *export.Families) {
	flag := map[bool]float64{true: 1}
	e.Gauge("pegasus_meta_leading", "1 on the meta leader, 0 on the other meta servers.", flag[f.leading])
	e.Gauge("pegasus_meta_revision", "Revision of the cluster state that this meta server has applied.", float64(f.revision))
	e.Counter("pegasus_loop_busy_seconds_total", "Time the event loop spent processing, not waiting.", float64(f.loop.BusyNanos)/1e9, "shard", "meta")
	e.Counter("pegasus_loop_turns_total", "Iterations of the event loop that had work to do.", float64(f.loop.Turns), "shard", "meta")
	e.Gauge("pegasus_meta_loop_longest_seconds", "Longest iteration of the event loop in the last minute or two: how long clients and servers had to wait for others.", f.loop.Longest.Seconds())
	e.Gauge("pegasus_sessions", "Open sessions.", float64(f.loop.Sessions), "shard", "meta")
	if f.loop.TLS {
		e.Gauge("pegasus_sessions_without_tls", "Open sessions of clients and other servers that do not use TLS.", float64(f.loop.Plain), "shard", "meta")
	}
	if f.logins {
		e.Gauge("pegasus_sessions_without_login", "Open sessions of clients and other servers that have not logged in.", float64(f.guests.Unnamed), "shard", "meta")
		e.Gauge("pegasus_servers_without_login", "Open connections of other servers that are not known as members of the cluster.", float64(f.unknown))
		e.Counter("pegasus_logins_failed_total", "Logins that were refused.", float64(f.guests.Failed))
		e.Counter("pegasus_requests_denied_total", "Requests that were refused because their sender lacked a right or had not logged in.", float64(f.guests.Refused))
	}
	e.Counter("pegasus_audit_records_lost_total", "Records of the audit log that could not be written.", float64(f.lost))
	if f.journal != nil {
		RaftFamilies(e, f.journal.Stats())
	}
	if !f.leading {
		return // only the leader knows of the cluster
	}
	e.Gauge("pegasus_meta_function_level", "Function level in force: 100 stopped, 200 blind, 300 freezed, 400 steady, 500 lively.", float64(f.level))
	e.Gauge("pegasus_meta_cluster_version", "Cluster version in force; finalize_upgrade raises it.", float64(f.version))
	e.Gauge("pegasus_meta_nodes", "Registered replica servers.", float64(f.alive), "state", "alive")
	e.Gauge("pegasus_meta_nodes", "Registered replica servers.", float64(f.dead), "state", "dead")
	e.Gauge("pegasus_meta_tables", "Tables that are not dropped.", float64(len(f.tables)))
	for i := range f.tables {
		t := &f.tables[i]
		for h, n := range t.health {
			e.Gauge("pegasus_meta_partitions", "Partitions by health.", float64(n), "table", t.name, "health", inspect.Health(h).String())
		}
		e.Gauge("pegasus_meta_partition_requests_per_second", "Requests per second of the busiest partition of a table, and of all on average.",
			float64(t.load.largest), "table", t.name, "partition", "busiest")
		e.Gauge("pegasus_meta_partition_requests_per_second", "Requests per second of the busiest partition of a table, and of all on average.",
			t.load.mean(), "table", t.name, "partition", "average")
		t.backup.families(e, t.name)
	}
	missingFamilies(e, f.missing)
}

// RaftFamilies shows a member of the meta group.
func RaftFamilies(e *export.Families, s journal.Stats) {
	gauge := func(name, help string, v float64) { e.Gauge("pegasus_meta_raft_"+name, help, v) }
	for _, state := range []string{"follower", "candidate", "leader", "shutdown"} {
		in := 0.0
		if s.State == state {
			in = 1
		}
		e.Gauge("pegasus_meta_raft_state", "1 for the Raft state of this meta server, 0 for the other states.", in, "state", state)
	}
	if s.Leader != "" {
		e.Gauge("pegasus_meta_raft_leader", "The leader as known to this meta server, in the label; always 1.", 1, "leader", s.Leader)
	}
	gauge("members", "Members of the meta group as known to this meta server.", float64(s.Members))
	gauge("term", "Current Raft term.", float64(s.Term))
	gauge("last_index", "Index of the last log entry.", float64(s.Last))
	gauge("commit_index", "Index of the last log entry known to be committed.", float64(s.Commit))
	gauge("applied_index", "Index of the last log entry applied or queued to be applied.", float64(s.Applied))
	gauge("fsm_pending", "Batches of committed log entries waiting to be applied.", float64(s.Pending))
	if s.Contact >= 0 {
		gauge("last_contact_seconds", "Time since the last contact with the leader, 0 on the leader itself.", s.Contact.Seconds())
	}
	gauge("snapshot_index", "Index of the last log entry in the newest snapshot, 0 without one.", float64(s.Snapshot.Index))
	gauge("snapshot_size_bytes", "Size of the newest snapshot, 0 without one.", float64(s.Snapshot.Bytes))
	if !s.Snapshot.Taken.IsZero() {
		gauge("snapshot_timestamp_seconds", "Unix time at which the newest snapshot was taken.", float64(s.Snapshot.Taken.UnixMilli())/1e3)
	}
}

// entities shows them under the names of Apache Pegasus.
func (f *figures) entities(wanted func(string) bool) (out []export.Entity) {
	if wanted("partition") {
		for i := range f.tables {
			out = append(out, f.tables[i].partitions()...)
		}
	}
	if wanted("table") {
		for i := range f.tables {
			out = append(out, f.tables[i].entity())
		}
	}
	if wanted("server") {
		out = append(out, export.Entity{Type: "server", ID: "server", Metrics: append(export.ProcessMetrics(), []export.Metric{
			{Name: "network_server_sessions", Type: "Gauge", Unit: "Sessions", Desc: "The number of sessions from server side", Value: int64(f.loop.Sessions)},
			{Name: "alive_replica_servers", Type: "Gauge", Unit: "Servers", Desc: "The number of alive replica servers", Value: int64(f.alive)},
			{Name: "unalive_replica_servers", Type: "Gauge", Unit: "Servers", Desc: "The number of unalive replica servers", Value: int64(f.dead)},
		}...)})
	}
	return out
}

func (t *tableFigures) entity() export.Entity {
	e := export.Entity{Type: "table", ID: "table@" + strconv.Itoa(int(t.id)), Attributes: map[string]string{"table_id": strconv.Itoa(int(t.id))}}
	for _, m := range []struct {
		health inspect.Health
		name   string
	}{{inspect.Healthy, "healthy"}, {inspect.WritableIll, "writable_ill"}, {inspect.Unwritable, "unwritable"}, {inspect.Unreadable, "unreadable"}, {inspect.Dead, "dead"}} {
		e.Metrics = append(e.Metrics, export.Metric{
			Name: m.name + "_partitions", Type: "Gauge", Unit: "Partitions", Desc: "The number of " + strings.ReplaceAll(m.name, "_", " ") + " partitions",
			Value: int64(t.health[m.health]),
		})
	}
	return e
}

func (t *tableFigures) partitions() (out []export.Entity) {
	id := strconv.Itoa(int(t.id))
	for i, n := range t.changes {
		index := strconv.Itoa(i)
		out = append(out, export.Entity{
			Type: "partition", ID: "partition@" + id + "." + index, Attributes: map[string]string{"table_id": id, "partition_id": index},
			Metrics: []export.Metric{{
				Name: "partition_configuration_changes", Type: "Counter", Unit: "Changes", Desc: "The number of times the configuration has been changed", Value: n,
			}},
		})
	}
	return out
}

func (w *Watcher) Metrics(req *httpfront.Request, f *figures, apache bool) httpfront.Response {
	s := w.s
	if apache {
		host, err := os.Hostname()
		if err != nil {
			host = s.Options.Advertise
		}
		self, _ := proto.ParseAddress(s.Options.Advertise)
		return export.Query(req, export.Process{Cluster: s.Options.ClusterName, Role: "meta", Host: host, Port: int(self.Port)}, f.entities)
	}
	health := w.Assessor.recent()
	text, err := s.Export.Text(func(e *export.Families) {
		f.families(e)
		s.Prober.Families(e)
		problemFamilies(e, health)
	})
	if err != nil {
		return httpfront.Text(500, err.Error())
	}
	return httpfront.Response{ContentType: export.ContentType, Body: text}
}
