# Alert rules for Prometheus. Every rule says in its annotations what to look at. The tests in alerts_test.yml are run by
# `make test-system SUBJECT=conf/prometheus`, or by hand: promtool test rules alerts_test.yml.
#
# One Prometheus may watch several clusters. They are told apart by the labels `cluster` and `namespace` of their targets, so
# every aggregation and every on(...) must keep both. `make docs` writes the lists of operations in op=~"...".
groups:
  - name: pegasus
    rules:
      # The problem list of the meta leader. The names left out have their own rules below, which count the same partitions and
      # servers. The other rules below watch single servers, so they also work without a leader and with earlier releases.
      - alert: PegasusProblemCritical
        expr: |
          count by (cluster, namespace, name, server, table) (
            pegasus_problem_start_time_seconds{severity="critical", name!~"no_meta_leader|partition_dead|partition_unreadable"}
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.name }}{{ with $labels.server }} on {{ . }}{{ end }}{{ with $labels.table }} in table {{ . }}{{ end }}"
          description: "`pegasus-shell health` and the console show the details and the remedy."

      - alert: PegasusProblemWarning
        expr: |
          count by (cluster, namespace, name, server, table) (
            pegasus_problem_start_time_seconds{severity="warning", name!~"server_dead|partition_under_replicated|server_on_probation|link_degraded|meta_link_broken|clock_skew|clock_jumped|overloaded|memory_exhausted"}
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }}{{ with $labels.server }} on {{ . }}{{ end }}{{ with $labels.table }} in table {{ . }}{{ end }}"
          description: "`pegasus-shell health` and the console show the details and the remedy."

      - alert: PegasusProblemInfo
        expr: |
          count by (cluster, namespace, name, server, table) (
            pegasus_problem_start_time_seconds{severity="info", name!~"backup_table_missing"}
          )
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.name }}{{ with $labels.server }} on {{ . }}{{ end }}{{ with $labels.table }} in table {{ . }}{{ end }}"
          description: "`pegasus-shell health` and the console show the details and the remedy."

      - alert: PegasusServerDown
        # By the name of the job; in Kubernetes, where one job has all pods, by their labels, if the job keeps them; or by what
        # the target has shown before.
        expr: |
          up{job=~"pegasus.*"} == 0
          or up{app_kubernetes_io_name="pegasus"} == 0
          or up == 0 and on (cluster, namespace, job, instance) last_over_time(pegasus_build_info[1d])
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          description: "Prometheus cannot scrape it. Check in the console whether it is dead for the cluster too."

      - alert: PegasusNoMetaLeader
        # How many leaders the meta servers of a cluster name: those that are heard, and none where all are silent. Meta
        # servers of earlier releases do not say which cluster they belong to. The last term is for a Prometheus that sees no
        # server at all.
        expr: |
          (
            count by (cluster_name, cluster, namespace) (
              count by (cluster_name, cluster, namespace, leader) (
                pegasus_meta_raft_leader * on (cluster, namespace, job, instance) group_left (cluster_name) pegasus_meta_cluster
              )
            )
            or 0 * max by (cluster_name, cluster, namespace) (last_over_time(pegasus_meta_cluster[1d]))
            or (
              sum by (cluster, namespace) (pegasus_meta_leading)
              or 0 * count by (cluster, namespace) (last_over_time({__name__=~"pegasus_meta_leading|pegasus_build_info"}[1d]))
            ) unless on (cluster, namespace) last_over_time(pegasus_meta_cluster[1d])
            or 0 * absent(last_over_time({__name__=~"pegasus_meta_leading|pegasus_build_info"}[1d]))
          ) != 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "there are {{ $value }} meta leaders instead of one{{ with $labels.cluster_name }} in {{ . }}{{ end }}"
          description: "Reads and writes continue, but no table can be created and no failed server replaced. A majority of the meta servers must be alive and reach each other."

      - alert: PegasusMetaIsolated
        expr: pegasus_meta_raft_last_contact_seconds > 10
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has had no contact with the meta leader for {{ $value | humanizeDuration }}"
          description: "It is cut off from the other meta servers, or there is no leader. Until it is back the group tolerates one failure less."

      - alert: PegasusMetaElections
        expr: max by (cluster, namespace) (delta(pegasus_meta_raft_term[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} elections of a meta leader in 15 minutes"
          description: "Leadership is unstable: look for a slow disk or an overloaded machine, and for packet loss between the meta servers."

      - alert: PegasusMetaBehind
        # Compared with the others that follow the same leader.
        expr: |
          max by (cluster, namespace, leader) (pegasus_meta_raft_commit_index * on (cluster, namespace, job, instance) group_left (leader) pegasus_meta_raft_leader)
          - on (cluster, namespace, leader) group_right ()
          (pegasus_meta_raft_applied_index * on (cluster, namespace, job, instance) group_left (leader) pegasus_meta_raft_leader)
          > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value | humanize }} changes behind the other meta servers"
          description: "It applies changes more slowly than the leader commits them, or does not receive them. If elected leader, it would have to catch up first."

      - alert: PegasusMetaSnapshotLate
        expr: pegasus_meta_raft_last_index - pegasus_meta_raft_snapshot_index > 50000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize }} log entries since its last snapshot"
          description: "A snapshot is due every 8192 entries. The server's log says why it fails; look for a full disk. Until then the Raft log keeps growing."

      - alert: PegasusNodesDead
        expr: max by (cluster, namespace) (pegasus_meta_nodes{state="dead"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} replica servers are dead"
          description: "The console shows which. Their data is copied to other servers after cluster.replica_assign_delay."

      - alert: PegasusServerNotReady
        expr: pegasus_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running but not ready"
          description: "Its page /ready gives the reason: it has not joined the cluster, is isolated from the other servers, or has a stalled disk."

      - alert: PegasusClockSkew
        expr: count by (cluster, namespace, server) (pegasus_problem_start_time_seconds{name="clock_skew"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the clock of {{ $labels.server }} is wrong"
          description: "The server uses the cluster time meanwhile. Correct the clock and check NTP, before most clocks are wrong."

      # No delay and critical: deletion by the new time waits only for cluster.deletion_delay.
      - alert: PegasusClockJumped
        expr: count by (cluster, namespace) (pegasus_problem_start_time_seconds{name="clock_jumped"})
        labels: {severity: critical}
        annotations:
          summary: "most clocks have jumped"
          description: "Records expire by the new time. If it is wrong, correct the clocks before backups and dropped tables are deleted."

      # The three rules below look back, so that a fault that comes and goes alerts too.
      - alert: PegasusServerOnProbation
        expr: count by (cluster, namespace, server) (last_over_time(pegasus_problem_start_time_seconds{name="server_on_probation"}[2m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.server }} is on probation"
          description: "Its network or disk is slow or unstable, so it has no primaries and writes do not wait for it. `pegasus-shell health` names the cause."

      - alert: PegasusLinkDegraded
        expr: count by (cluster, namespace, server, subject) (last_over_time(pegasus_problem_start_time_seconds{name="link_degraded"}[2m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the link from {{ $labels.server }} to {{ or $labels.subject \"its peers\" }} is degraded"
          description: "It is slow, unstable or broken. Check the path between the servers: cables, firewalls and the MTU."

      - alert: PegasusMetaLinkBroken
        expr: count by (cluster, namespace, server) (last_over_time(pegasus_problem_start_time_seconds{name="meta_link_broken"}[2m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.server }} does not reach the meta leader"
          description: "It still serves, but gets no changes of tables or rights. Check the path between the two: firewalls and the MTU."

      - alert: PegasusPartitionsUnserved
        expr: sum by (cluster, namespace, table) (pegasus_meta_partitions{health=~"dead|unreadable"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.table }} have no primary"
          description: "They serve neither reads nor writes. A dead partition has lost all its members: bring one of its servers back, only they have the data."

      - alert: PegasusPartitionsUnwritable
        expr: sum by (cluster, namespace, table) (pegasus_meta_partitions{health="unwritable"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.table }} reject writes"
          description: "They have fewer replicas than mutation_2pc_min_replica_count requires. Bring servers back or add new ones."

      - alert: PegasusPartitionsIll
        expr: sum by (cluster, namespace, table) (pegasus_meta_partitions{health="ill"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.table }} have been under-replicated for half an hour"
          description: "The console shows for each partition what is being done or what it is waiting for."

      - alert: PegasusUnavailable
        expr: sum by (cluster, namespace, table) (increase(pegasus_meta_probes_total{result="failed"}[5m])) / sum by (cluster, namespace, table) (increase(pegasus_meta_probes_total[5m])) > 0.01
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the reads that test {{ $labels.table }} get no answer"
          description: "Clients have the same trouble. The console shows which partitions have no primary, and which servers are busy or out of reach."

      - alert: PegasusPartitionHot
        expr: |
          max by (cluster, namespace, table) (
            pegasus_meta_partition_requests_per_second{partition="busiest"} > 1000
            and ignoring (partition)
            pegasus_meta_partition_requests_per_second{partition="busiest"}
            > ignoring (partition) 4 * pegasus_meta_partition_requests_per_second{partition="average"}
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A partition of {{ $labels.table }} gets {{ $value | humanize }} requests per second, more than four times the average"
          description: "The console lists the hot keys of the table. More partitions do not help against a single hot key; spread it over several, or cache it in the application."

      - alert: PegasusReplicasFailed
        expr: sum by (cluster, namespace, instance) (pegasus_replicas{role="failed"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} have failed"
          description: "They were set aside because of corruption or a disk error and are being copied again. The page of the node in the console says why."

      - alert: PegasusDiskFailed
        expr: pegasus_disk_status == 2
        labels: {severity: critical}
        annotations:
          summary: "disk {{ $labels.disk }} of {{ $labels.instance }} has failed"
          description: "Other servers have taken over its replicas. Replace the disk and restart the server."

      - alert: PegasusDiskFull
        expr: pegasus_disk_status == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "disk {{ $labels.disk }} of {{ $labels.instance }} is full: writes are rejected"
          description: "Free space is below limits.min_free_disk. Free up space or move replicas to other disks."

      - alert: PegasusDiskFilling
        expr: pegasus_disk_available_bytes / pegasus_disk_capacity_bytes < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "disk {{ $labels.disk }} of {{ $labels.instance }} has {{ $value | humanizePercentage }} left"
          description: "Writes are rejected once limits.min_free_disk is reached. Add servers or disks before that."

      - alert: PegasusLogFailed
        expr: increase(pegasus_log_failures_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "writing the log of shard {{ $labels.shard }} on {{ $labels.instance }} failed"
          description: "The disk of the log reported an error. The affected replicas are copied again from other servers."

      - alert: PegasusLogRefuses
        expr: increase(pegasus_log_refusals_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the log of shard {{ $labels.shard }} on {{ $labels.instance }} is full"
          description: "Flushes cannot keep up with writes, or log.max_total_size is too small for the write load."

      - alert: PegasusLogSlow
        expr: histogram_quantile(0.99, sum by (cluster, namespace, instance, le) (rate(pegasus_log_write_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "p99 of log writes on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: "Every client write waits for the log. Look for a failing or overloaded disk."

      - alert: PegasusLoopBusy
        expr: avg_over_time(pegasus_loop_busy_ratio[5m]) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "event loop {{ $labels.shard }} of {{ $labels.instance }} is {{ $value | humanizePercentage }} busy"
          description: "Its requests are queueing. Move partitions to other servers, or use more shards."

      - alert: PegasusLoopStalls
        # Load alone causes cpu, run_queue and lock. PegasusLoopBusy covers the first, and the others have a higher threshold.
        expr: |
          max by (cluster, namespace, instance, cause) (
            rate(pegasus_loop_stall_seconds_total{cause!~"cpu|run_queue|lock"}[5m]) > 0.1
            or rate(pegasus_loop_stall_seconds_total{cause=~"run_queue|lock"}[5m]) > 0.5
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "an event loop of {{ $labels.instance }} loses {{ $value | humanizePercentage }} of its time to stalls: {{ $labels.cause }}"
          description: "All of its requests wait meanwhile. For throttled, remove the CPU limit. For run_queue, lock or paused, give the server its own processors. For gc, give it more memory. For disk, turn off swap. `slow_log` lists the stalls."

      - alert: PegasusLoopHangs
        expr: pegasus_loop_unanswered_seconds > 10
        labels: {severity: critical}
        annotations:
          summary: "event loop {{ $labels.shard }} of {{ $labels.instance }} has been hanging for {{ $value | humanizeDuration }}"
          description: "Its partitions serve nothing, and other servers do not take over while the server itself seems alive. Save a goroutine dump if the debug port is enabled, then restart the server."

      - alert: PegasusReadsSlow
        expr: histogram_quantile(0.99, sum by (cluster, namespace, table, op, le) (rate(pegasus_table_request_duration_seconds_bucket{op=~"get|ttl|multi_get|batch_get|sortkey_count|scan|redis_read|transaction_read"}[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "p99 of {{ $labels.op }} on {{ $labels.table }} is {{ $value | humanizeDuration }}"
          description: "The slow log (in the console, or remote command slow-log) shows where the time is spent."

      - alert: PegasusWritesSlow
        expr: histogram_quantile(0.99, sum by (cluster, namespace, table, op, le) (rate(pegasus_table_request_duration_seconds_bucket{op=~"put|multi_put|remove|multi_remove|incr|check_and_set|check_and_mutate|redis_write|transaction"}[5m]))) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "p99 of {{ $labels.op }} on {{ $labels.table }} is {{ $value | humanizeDuration }}"
          description: "The slow log (in the console, or remote command slow-log) shows where the time is spent."

      - alert: PegasusRequestsRefused
        expr: sum by (cluster, namespace, instance, error) (rate(pegasus_requests_failed_total{error=~"ERR_BUSY|ERR_CAPACITY_EXCEEDED|ERR_DISK_INSUFFICIENT|ERR_LOCAL_APP_FAILURE"}[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} fails {{ $value | humanize }} requests per second with {{ $labels.error }}"
          description: "ERR_BUSY and ERR_CAPACITY_EXCEEDED: overload. ERR_DISK_INSUFFICIENT: a full disk. ERR_LOCAL_APP_FAILURE: the store failed."

      # The two rules below look back, so that an overload that comes and goes alerts too.
      - alert: PegasusOverloaded
        expr: count by (cluster, namespace, server, table) (last_over_time(pegasus_problem_start_time_seconds{name="overloaded"}[2m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "table {{ $labels.table }} overloads {{ $labels.server }}"
          description: "Requests wait long or are shed. `pegasus-shell health` shows the delay and the other affected tables. Throttle or split the table, or add servers."

      - alert: PegasusMemoryExhausted
        expr: count by (cluster, namespace, server, subject) (last_over_time(pegasus_problem_start_time_seconds{name="memory_exhausted"}[2m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.server }} has no memory left for {{ $labels.subject }}"
          description: "Requests wait or are refused. Look for clients that read slowly or send large requests, or raise limits.max_memory."

      - alert: PegasusRequestsShed
        expr: sum by (cluster, namespace, table) (rate(pegasus_table_requests_shed_total{reason=~"expired|queue_full"}[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} requests per second to {{ $labels.table }} are shed"
          description: "They expired in a queue, or found it full. The panel Time used by table shows which table causes it."

      - alert: PegasusCompactionsBehind
        expr: sum by (cluster, namespace, instance, table) (pegasus_table_store_pending_compaction_bytes) > 64 * 2 ^ 30
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "compactions of {{ $labels.table }} on {{ $labels.instance }} are {{ $value | humanize1024 }}B behind"
          description: "Reads are getting slower and writes will stall. Raise store.max_background_jobs or store.compaction_rate_limit, or write less."

      - alert: PegasusStoreStalls
        expr: increase(pegasus_store_stalls_total[10m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "a store of shard {{ $labels.shard }} on {{ $labels.instance }} cannot keep up with writes"
          description: "Writes to it wait, and fail with ERR_BUSY when too many do. The disk is too slow, or store.compaction_rate_limit is too low."

      - alert: PegasusDuplicationLags
        expr: max by (cluster, namespace, table) (last_over_time(pegasus_table_duplication_lag_seconds[2m])) > 60 # unknown for seconds after a restart
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "another cluster is {{ $value | humanizeDuration }} behind with {{ $labels.table }}"
          description: "`query_dup {{ $labels.table }} -d` of the shell says why: look for a cluster that is out of reach, full or overloaded. When the shard log has no room left to wait, all records of the table are sent again."

      - alert: PegasusArchiveLags
        expr: max by (cluster, namespace, table) (last_over_time(pegasus_table_archive_lag_seconds[2m])) > 180
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the archive of {{ $labels.table }} is {{ $value | humanizeDuration }} behind"
          description: "The table could not be restored as of now. The log of the replica servers says why: look for a provider that is out of reach, full or refuses the login. When the shard log has no room left to wait, the archive gets a gap that only a new backup closes."

      - alert: PegasusBackupOutdated
        expr: max by (cluster, namespace, table) (pegasus_meta_restorable_age_seconds > pegasus_meta_restorable_age_limit_seconds)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.table }} could only be restored as it was {{ $value | humanizeDuration }} ago"
          description: "`ls_backup_policy` and `ls_backups` of the shell say why backups fail. If the table is archived (backup.archive), its archive has a gap or no backup to begin with: `backup {{ $labels.table }} PROVIDER` closes it."

      - alert: PegasusBackupLacksTable
        expr: max by (cluster, namespace, policy) (pegasus_meta_backup_policy_missing_tables) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "a table of backup policy {{ $labels.policy }} does not exist any more"
          description: "`ls_backup_policy` of the shell names them. Restore or recall them, or take them out of the policy with `modify_backup_policy -p {{ $labels.policy }} -r ID`. Their last backups stay until then."
