package monitor

import (
	"strconv"
	"time"

	"pegasus/netcore/lane"
	"pegasus/netcore/loop"
	"pegasus/netcore/loop/lag"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/membudget"
)

// The metrics of a node under the names and in the units of Prometheus. Those that live as long as
// the process are handles, set once a second; those of tables, replicas and errors come and go and
// are made for every scrape.

// series are the handles.
type series struct {
	c      *Collector
	shards []shardSeries
	lanes  []laneSeries

	blockCache, memtables export.Gauge
	unknown               export.Gauge // with logins

	repliesHeld, repliesWaiting   export.Gauge
	repliesWaited, repliesRefused *export.Counter
}

type shardSeries struct {
	loop Loop
	busy float64 // seconds, at the last update
	at   time.Time

	turns, messages, bytesIn, bytesOut, opened, forwarded, cold, mutations, peerDrops *export.Counter
	refused, slowReader, inboundLimit, idle                                           *export.Counter
	mailboxFull                                                                       *export.Counter
	busyRatio, sessions, mailboxDepth, unanswered                                     export.Gauge
	tls                                                                               *tlsSeries // nil: TLS is off
	logins                                                                            bool
	unnamed                                                                           export.Gauge // if logins

	rowHits, rowMisses *export.Counter
	rowBytes           export.Gauge

	logRecords, logBytes, logFailures, logRefusals, stalls *export.Counter
	logSize, logPending, logSegments                       export.Gauge

	receiptBytes, receiptClients       export.Gauge
	repeats, expired, receiptEvictions *export.Counter
}

type tlsSeries struct {
	without               export.Gauge
	good, failed, refused *export.Counter
}

type laneSeries struct {
	lane             *lane.Lane
	done, full       *export.Counter
	waiting, running export.Gauge
}

func newSeries(c *Collector) *series {
	e := c.Export
	s := &series{c: c}
	e.Gauge("pegasus_build_info", "Version of the server, always 1.", "version", c.Version, "commit", c.Commit).Set(1)
	e.Gauge("pegasus_start_time_seconds", "When the server started, in seconds since 1970.").Set(float64(c.Started.Unix()))
	s.blockCache = e.Gauge("pegasus_store_block_cache_bytes", "Bytes in the block cache that all stores share.")
	s.memtables = e.Gauge("pegasus_store_memtables_bytes", "Bytes in the memtables of all stores.")
	if c.Logins {
		s.unknown = e.Gauge("pegasus_servers_without_login", "Open connections of other servers that are not known as members of the cluster.")
	}
	for i, sh := range c.Shards {
		id := strconv.Itoa(i)
		counter := func(name, help string) *export.Counter { return e.Counter(name, help, "shard", id) }
		gauge := func(name, help string) export.Gauge { return e.Gauge(name, help, "shard", id) }
		closed := func(reason string) *export.Counter {
			return e.Counter("pegasus_sessions_closed_by_server_total", "Sessions closed by the server.", "shard", id, "reason", reason)
		}
		s.shards = append(s.shards, shardSeries{
			loop: sh.Loop, at: time.Now(),
			turns:        counter("pegasus_loop_turns_total", "Iterations of the event loop that had work to do."),
			messages:     counter("pegasus_loop_messages_total", "Mailbox messages delivered."),
			bytesIn:      counter("pegasus_network_receive_bytes_total", "Bytes received on sessions."),
			bytesOut:     counter("pegasus_network_transmit_bytes_total", "Bytes sent on sessions."),
			opened:       counter("pegasus_sessions_opened_total", "Sessions opened."),
			forwarded:    counter("pegasus_frames_forwarded_total", "Requests that arrived on a different event loop than the one that owns their partition."),
			cold:         counter("pegasus_reads_cold_total", "Gets and range reads that had to read from storage."),
			rowHits:      counter("pegasus_row_cache_hits_total", "Row cache hits."),
			rowMisses:    counter("pegasus_row_cache_misses_total", "Row cache misses."),
			rowBytes:     gauge("pegasus_row_cache_bytes", "Bytes of the row cache in use."),
			mutations:    counter("pegasus_mutations_proposed_total", "Mutations proposed by primaries."),
			peerDrops:    counter("pegasus_peer_frames_dropped_total", "Frames to other servers that could not be sent."),
			mailboxFull:  counter("pegasus_mailbox_refused_total", "Messages refused because the mailbox was full."),
			busyRatio:    gauge("pegasus_loop_busy_ratio", "Share of the last second that the event loop was busy."),
			unanswered:   gauge("pegasus_loop_unanswered_seconds", "Time since the event loop last responded to the health check, which runs once a second."),
			sessions:     gauge("pegasus_sessions", "Open sessions."),
			mailboxDepth: gauge("pegasus_mailbox_depth", "Messages waiting in the mailbox."),
			refused:      closed("too_many"), slowReader: closed("slow_reader"), inboundLimit: closed("inbound_limit"), idle: closed("idle"),
			logRecords:  counter("pegasus_log_records_total", "Records written to the shard log."),
			logBytes:    counter("pegasus_log_written_bytes_total", "Bytes written to the shard log."),
			logFailures: counter("pegasus_log_failures_total", "Failed writes of the shard log."),
			logRefusals: counter("pegasus_log_refusals_total", "Mutations rejected because the shard log was full."),
			stalls:      counter("pegasus_store_stalls_total", "Write stalls: how often a store stopped accepting writes because flushes or compactions lagged behind."),
			logSize:     gauge("pegasus_log_size_bytes", "Size of the files of the shard log."),
			logPending:  gauge("pegasus_log_pending_bytes", "Bytes waiting for the next write of the shard log."),
			logSegments: gauge("pegasus_log_segments", "Segments of the shard log in use."),

			receiptBytes:     gauge("pegasus_receipts_bytes", "Memory that holds the receipts of recent writes."),
			receiptClients:   gauge("pegasus_receipts_clients", "Clients with recent writes, counted once for each replica."),
			receiptEvictions: counter("pegasus_receipts_evictions_total", "Times that receipts or their replies were dropped for lack of memory."),
			repeats:          counter("pegasus_writes_repeats_answered_total", "Repeated writes that got their original reply and were not executed again."),
			expired:          counter("pegasus_writes_expired_total", "Attempts of writes that were refused because a receipt may be missing. A first attempt is sent again without an ID."),
		})
		if c.Logins {
			s.shards[i].logins = true
			s.shards[i].unnamed = gauge("pegasus_sessions_without_login", "Open sessions of clients and other servers that have not logged in.")
		}
		if sh.Loop.Snapshot().TLS {
			shakes := func(result string) *export.Counter {
				return e.Counter("pegasus_tls_handshakes_total", "TLS handshakes with connections that were accepted.", "shard", id, "result", result)
			}
			s.shards[i].tls = &tlsSeries{
				without: gauge("pegasus_sessions_without_tls", "Open sessions of clients and other servers that do not use TLS."),
				good:    shakes("ok"), failed: shakes("failed"), refused: closed("no_tls"),
			}
		}
	}
	for _, l := range c.Lanes {
		name := l.Stats().Name
		s.lanes = append(s.lanes, laneSeries{
			lane:    l,
			done:    e.Counter("pegasus_lane_jobs_total", "Jobs done in lanes for blocking work.", "lane", name),
			full:    e.Counter("pegasus_lane_refused_total", "Jobs refused because the lane was full.", "lane", name),
			waiting: e.Gauge("pegasus_lane_jobs_waiting", "Jobs waiting for a worker.", "lane", name),
			running: e.Gauge("pegasus_lane_jobs_running", "Jobs running.", "lane", name),
		})
	}
	s.addReplies(e, c.Memory)
	return s
}

// addReplies adds the series of the memory of replies.
func (s *series) addReplies(e *export.Exporter, m *membudget.Budget) {
	e.Gauge("pegasus_replies_limit_bytes", "Bytes that large replies may hold together, limits.max_replies.").Set(float64(m.Stats().Limit))
	s.repliesHeld = e.Gauge("pegasus_replies_held_bytes", "Bytes that large replies hold until clients have received them.")
	s.repliesWaiting = e.Gauge("pegasus_replies_reads_waiting", "Large reads waiting until clients have received other replies.")
	s.repliesWaited = e.Counter("pegasus_replies_reads_waited_total", "Large reads that had to wait until clients had received other replies.")
	s.repliesRefused = e.Counter("pegasus_replies_reads_refused_total", "Large reads refused because replies held too much memory for too long.")
}

// update sets the handles. It runs on the Collector's goroutine, off the loops.
func (s *series) update() {
	shared := s.c.Shared
	s.blockCache.Set(float64(shared.BlockCacheUsage()))
	s.memtables.Set(float64(shared.MemtableUsage()))
	if s.c.Logins {
		s.unknown.Set(float64(s.c.Unknown()))
	}
	r := s.c.Memory.Stats()
	s.repliesHeld.Set(float64(r.Held))
	s.repliesWaiting.Set(float64(r.Waiting))
	s.repliesWaited.Set(r.Waited)
	s.repliesRefused.Set(r.Refused)
	for i := range s.lanes {
		l, st := &s.lanes[i], s.lanes[i].lane.Stats()
		l.done.Set(st.Done)
		l.full.Set(st.Full)
		l.waiting.Set(float64(st.Depth))
		l.running.Set(float64(st.Running))
	}
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	for i := range s.shards {
		s.shards[i].update(s.c.newest[i])
		s.shards[i].unanswered.Set(s.c.pulses[i].silence().Seconds())
	}
}

func (s *shardSeries) update(a *Snapshot) {
	st := s.loop.Snapshot()
	s.updateLoop(&st)
	box := s.loop.Mailbox()
	s.mailboxDepth.Set(float64(box.Depth))
	s.mailboxFull.Set(box.Full)
	if a == nil {
		return
	}
	if s.logins {
		s.unnamed.Set(float64(a.Stats.Unnamed))
	}
	s.forwarded.Set(a.Stats.Forwarded)
	s.cold.Set(a.Stats.ColdReads)
	s.rowHits.Set(a.Stats.Rows.Hits)
	s.rowMisses.Set(a.Stats.Rows.Misses)
	s.rowBytes.Set(float64(a.Stats.Rows.Bytes))
	s.mutations.Set(a.Stats.Mutations)
	s.peerDrops.Set(a.Stats.PeerDrops)
	s.logRefusals.Set(a.Stats.LogRefusals)
	s.stalls.Set(a.Stats.Stalls)
	s.receiptBytes.Set(float64(a.Stats.Receipts.Bytes))
	s.receiptClients.Set(float64(a.Stats.Receipts.Clients))
	s.receiptEvictions.Set(a.Stats.Receipts.Evictions)
	s.repeats.Set(a.Stats.RepeatsAnswered)
	s.expired.Set(a.Stats.WritesExpired)
	s.logRecords.Set(a.Log.Records)
	s.logBytes.Set(a.Log.Bytes)
	s.logFailures.Set(a.Log.Failures)
	s.logSize.Set(float64(a.Log.SizeBytes))
	s.logPending.Set(float64(a.Log.PendingBytes))
	s.logSegments.Set(float64(a.Log.Segments))
}

func (s *shardSeries) updateLoop(st *loop.Stats) {
	busy, now := float64(st.BusyNanos)/1e9, time.Now()
	if since := now.Sub(s.at).Seconds(); since > 0 {
		s.busyRatio.Set(min((busy-s.busy)/since, 1))
	}
	s.busy, s.at = busy, now
	s.turns.Set(st.Turns)
	s.messages.Set(st.Messages)
	s.bytesIn.Set(st.BytesIn)
	s.bytesOut.Set(st.BytesOut)
	s.opened.Set(st.Opened)
	s.sessions.Set(float64(st.Sessions))
	if t := s.tls; t != nil {
		t.without.Set(float64(st.Plain))
		t.good.Set(st.Secured)
		t.failed.Set(st.Unsecured)
		t.refused.Set(st.NoTLS)
	}
	s.refused.Set(st.Refused)
	s.slowReader.Set(st.SlowReader)
	s.inboundLimit.Set(st.InboundLimit)
	s.idle.Set(st.Idle)
}

// Powers of two that bound the buckets of histograms: 16 microseconds to 17 seconds, 1 to 65536
// records, 64 bytes to 64 MiB.
const (
	firstNanos, lastNanos     = 14, 34
	firstRecords, lastRecords = 0, 16
	firstBytes, lastBytes     = 6, 26
)

// Families makes the metrics that come and go: by table, or with each set by replica.
func (c *Collector) Families(f *export.Families, perReplica bool) {
	for _, r := range c.Health.Dirs() {
		tag := r.Name()
		f.Gauge("pegasus_disk_capacity_bytes", "Size of the disk of a data directory or of the logs.", float64(r.Capacity()), "disk", tag)
		f.Gauge("pegasus_disk_available_bytes", "Free space on the disk of a data directory or of the logs.",
			float64(r.Available()), "disk", tag)
		f.Gauge("pegasus_disk_status", "0 is normal, 1 full, 2 failed.", float64(r.Status()), "disk", tag)
	}
	memoryFamilies(f, c.Memory)
	c.Stalls.Families(f)
	c.longTurnFamilies(f)
	reclaimFamilies(f, c.Shared.ReclaimStats())
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, a := range sumAccounts(c.newest, func(_ int32, table string) string { return label(table) }) {
		a.withCounters(c.totals.tables.get(name).account).families(f, name)
	}
	for _, a := range c.newest {
		if a != nil {
			c.shardFamilies(f, a)
		}
	}
	count := map[string]int{}
	for _, r := range roles {
		count[r] = 0
	}
	tables := map[string]*tableSum{}
	c.each(func(r *Replica) {
		count[r.Role]++
		t := tables[label(r.Table)]
		if t == nil {
			t = &tableSum{}
			tables[label(r.Table)] = t
		}
		t.add(r, c.sizes[r.GPID], c.periods[r.GPID])
		if perReplica {
			c.replicaFamilies(f, r)
		}
	})
	for role, n := range count {
		f.Gauge("pegasus_replicas", "Replicas on this server by role or state.", float64(n), "role", role)
	}
	for name, t := range tables {
		t.families(f, name, &c.totals.tables.get(name).kinds)
		transactionFamilies(f, name, c.totals.tables.get(name).transactions, t.inDoubt)
		secondaryReadFamilies(f, name, c.totals.tables.get(name).secondaryReads)
	}
}

func (c *Collector) longTurnFamilies(f *export.Families) {
	for i, bound := range lag.CPUBounds {
		var turns uint64
		for _, sh := range c.Shards {
			turns += sh.Loop.Lag().LongTurns(i)
		}
		f.Counter("pegasus_loop_long_turns_total", "Turns of the event loops that used more CPU time than the label says.", float64(turns), "cpu", bound.String())
	}
}

// shardFamilies makes those of a shard that are no handles.
func (c *Collector) shardFamilies(f *export.Families, a *Snapshot) {
	id, loop := strconv.Itoa(a.shard), c.Shards[a.shard].Loop.Snapshot()
	f.Counter("pegasus_loop_busy_seconds_total", "Time the event loop spent processing, not waiting.", float64(loop.BusyNanos)/1e9, "shard", id)
	overdue, _ := c.Shards[a.shard].Loop.Lag().Overdue()
	f.Gauge("pegasus_loop_lag_seconds", "Longest time in the last minute or two for which the event loop left its sockets unread.",
		max(loop.Longest, overdue).Seconds(), "shard", id)
	f.Counter("pegasus_loop_batch_seconds_total", "Time during which the event loop used SCHED_BATCH, letting other threads on its CPU finish first.",
		float64(loop.BatchNanos)/1e9, "shard", id)
	f.Counter("pegasus_log_writes_by_loop_total", "Always 0: event loops do not write the shard log.", 0, "shard", id)
	f.Histogram("pegasus_log_write_duration_seconds", "Duration of shard log writes, including the sync.", &a.LogMeter.Took, 1e-9, firstNanos, lastNanos, "shard", id)
	f.Histogram("pegasus_log_write_batch_records", "Records per write of the shard log.", &a.LogMeter.Records, 1, firstRecords, lastRecords, "shard", id)
	f.Histogram("pegasus_log_write_batch_bytes", "Bytes per write of the shard log.", &a.LogMeter.Bytes, 1, firstBytes, lastBytes, "shard", id)
	if a.shard == 0 {
		linkFamilies(f, &a.Links)
	}
	for class, errs := range map[string]*[256]uint64{"read": &a.Failures.Reads, "write": &a.Failures.Writes} {
		for code, n := range errs {
			if n > 0 {
				f.Counter("pegasus_requests_failed_total", "Requests that were answered with an error, by its name.", float64(n),
					"shard", id, "class", class, "error", proto.ErrCode(code).String())
			}
		}
	}
}
