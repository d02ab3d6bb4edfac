# promtool test rules alerts_test.yml
rule_files:
  - alerts.yml

evaluation_interval: 30s

tests:
  # A healthy cluster alarms nobody.
  - interval: 30s
    input_series:
      - {series: 'up{job="pegasus-replica",instance="n1"}', values: '1x120'}
      - {series: 'pegasus_meta_leading{instance="m1"}', values: '1x120'}
      - {series: 'pegasus_meta_leading{instance="m2"}', values: '0x120'}
      - {series: 'pegasus_meta_nodes{state="dead"}', values: '0x120'}
      - {series: 'pegasus_meta_partitions{table="t",health="healthy"}', values: '8x120'}
      - {series: 'pegasus_meta_partitions{table="t",health="dead"}', values: '0x120'}
      - {series: 'pegasus_disk_status{instance="n1",disk="disk1"}', values: '0x120'}
      - {series: 'pegasus_disk_available_bytes{instance="n1",disk="disk1"}', values: '50x120'}
      - {series: 'pegasus_disk_capacity_bytes{instance="n1",disk="disk1"}', values: '100x120'}
      - {series: 'pegasus_loop_busy_ratio{instance="n1",shard="0"}', values: '0.5x120'}
      - {series: 'pegasus_log_failures_total{instance="n1",shard="0"}', values: '0x120'}
      - {series: 'pegasus_loop_unanswered_seconds{instance="n1",shard="0"}', values: '0 1 0x118'}
      - {series: 'pegasus_meta_raft_last_contact_seconds{instance="m1"}', values: '0.2x120'}
      - {series: 'pegasus_meta_raft_term{instance="m1"}', values: '7x120'}
      - {series: 'pegasus_meta_raft_commit_index{instance="m1"}', values: '100+20x120'}
      - {series: 'pegasus_meta_raft_applied_index{instance="m1"}', values: '90+20x120'}
      - {series: 'pegasus_meta_raft_last_index{instance="m1"}', values: '9000x120'}
      - {series: 'pegasus_meta_raft_snapshot_index{instance="m1"}', values: '8192x120'}
    alert_rule_test:
      - {eval_time: 30s, alertname: PegasusLoopHangs}
      - {eval_time: 50m, alertname: PegasusLoopHangs}
      - {eval_time: 50m, alertname: PegasusMetaIsolated}
      - {eval_time: 50m, alertname: PegasusMetaElections}
      - {eval_time: 50m, alertname: PegasusMetaBehind}
      - {eval_time: 50m, alertname: PegasusMetaSnapshotLate}
      - {eval_time: 50m, alertname: PegasusServerDown}
      - {eval_time: 50m, alertname: PegasusNoMetaLeader}
      - {eval_time: 50m, alertname: PegasusNodesDead}
      - {eval_time: 50m, alertname: PegasusPartitionsUnserved}
      - {eval_time: 50m, alertname: PegasusPartitionsIll}
      - {eval_time: 50m, alertname: PegasusDiskFilling}
      - {eval_time: 50m, alertname: PegasusDiskFull}
      - {eval_time: 50m, alertname: PegasusLogFailed}
      - {eval_time: 50m, alertname: PegasusLoopBusy}

  # A server dies at minute 5 and comes back at minute 20.
  - interval: 30s
    input_series:
      - {series: 'up{job="pegasus-replica",instance="n1"}', values: '1x10 0x30 1x30'}
      - {series: 'pegasus_meta_nodes{instance="m1",state="dead"}', values: '0x10 1x30 0x30'}
      - {series: 'pegasus_meta_partitions{instance="m1",table="t",health="ill"}', values: '0x10 8x30 0x30'}
    alert_rule_test:
      - {eval_time: 5m, alertname: PegasusServerDown}
      - eval_time: 7m
        alertname: PegasusServerDown
        exp_alerts:
          - exp_labels: {severity: critical, job: pegasus-replica, instance: n1}
            exp_annotations:
              summary: "n1 is not responding"
              description: "Prometheus cannot scrape it. Check in the console whether it is dead for the cluster too."
      - eval_time: 9m
        alertname: PegasusNodesDead
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "1 replica servers are dead"
              description: "The console shows which. Their data is copied to other servers after cluster.replica_assign_delay."
      - {eval_time: 15m, alertname: PegasusPartitionsIll} # only after half an hour
      - {eval_time: 25m, alertname: PegasusNodesDead}

  # No meta leads from minute 5 on; from minute 15 on nothing is heard of them at all.
  - interval: 30s
    input_series:
      - {series: 'pegasus_meta_leading{instance="m1"}', values: '1x10 0x20 _x30'}
      - {series: 'pegasus_meta_leading{instance="m2"}', values: '0x30 _x30'}
    alert_rule_test:
      - {eval_time: 4m, alertname: PegasusNoMetaLeader}
      - eval_time: 8m
        alertname: PegasusNoMetaLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "there are 0 meta leaders instead of one"
              description: "Reads and writes continue, but no table can be created and no failed server replaced. A majority of the meta servers must be alive and reach each other."
      - eval_time: 28m
        alertname: PegasusNoMetaLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "there are 0 meta leaders instead of one"
              description: "Reads and writes continue, but no table can be created and no failed server replaced. A majority of the meta servers must be alive and reach each other."

  # Two clusters. One of them has no leader from minute 5 to 15, and is not heard from minute 20 on.
  - interval: 30s
    input_series:
      - {series: 'up{job="pods",instance="a1"}', values: '1x80'}
      - {series: 'up{job="pods",instance="b1"}', values: '1x40 0x40'}
      - {series: 'up{job="pods",instance="b2"}', values: '1x40 0x40'}
      - {series: 'up{job="pods",instance="other"}', values: '0x80'}
      - {series: 'up{job="pods",instance="new",app_kubernetes_io_name="pegasus"}', values: '0x80'}
      - {series: 'pegasus_build_info{job="pods",instance="a1",version="1"}', values: '1x80'}
      - {series: 'pegasus_build_info{job="pods",instance="b1",version="1"}', values: '1x40 _x40'}
      - {series: 'pegasus_meta_cluster{job="pods",instance="a1",cluster_name="a"}', values: '1x80'}
      - {series: 'pegasus_meta_cluster{job="pods",instance="b1",cluster_name="b"}', values: '1x40 _x40'}
      - {series: 'pegasus_meta_cluster{job="pods",instance="b2",cluster_name="b"}', values: '1x40 _x40'}
      - {series: 'pegasus_meta_leading{job="pods",instance="a1"}', values: '1x80'}
      - {series: 'pegasus_meta_leading{job="pods",instance="b1"}', values: '1x10 0x20 1x10 _x40'}
      - {series: 'pegasus_meta_leading{job="pods",instance="b2"}', values: '0x40 _x40'}
      - {series: 'pegasus_meta_raft_leader{job="pods",instance="a1",leader="a1"}', values: '1x80'}
      - {series: 'pegasus_meta_raft_leader{job="pods",instance="b1",leader="b1"}', values: '1x10 _x20 1x10 _x40'}
      - {series: 'pegasus_meta_raft_leader{job="pods",instance="b2",leader="b1"}', values: '1x10 _x20 1x10 _x40'}
      - {series: 'pegasus_meta_raft_commit_index{job="pods",instance="a1"}', values: '90000x80'}
      - {series: 'pegasus_meta_raft_applied_index{job="pods",instance="a1"}', values: '90000x80'}
      - {series: 'pegasus_meta_raft_commit_index{job="pods",instance="b1"}', values: '50x80'}
      - {series: 'pegasus_meta_raft_applied_index{job="pods",instance="b1"}', values: '50x80'}
    alert_rule_test:
      - {eval_time: 4m, alertname: PegasusNoMetaLeader}
      - {eval_time: 19m, alertname: PegasusNoMetaLeader}
      - {eval_time: 20m, alertname: PegasusMetaBehind}
      - eval_time: 14m
        alertname: PegasusNoMetaLeader
        exp_alerts:
          - exp_labels: {severity: critical, cluster_name: b}
            exp_annotations:
              summary: "there are 0 meta leaders instead of one in b"
              description: "Reads and writes continue, but no table can be created and no failed server replaced. A majority of the meta servers must be alive and reach each other."
      - eval_time: 35m
        alertname: PegasusNoMetaLeader
        exp_alerts:
          - exp_labels: {severity: critical, cluster_name: b}
            exp_annotations:
              summary: "there are 0 meta leaders instead of one in b"
              description: "Reads and writes continue, but no table can be created and no failed server replaced. A majority of the meta servers must be alive and reach each other."
      # Servers are known by what they have shown, or by the labels of their pods.
      - eval_time: 30m
        alertname: PegasusServerDown
        exp_alerts:
          - exp_labels: {severity: critical, job: pods, instance: b1}
            exp_annotations:
              summary: "b1 is not responding"
              description: "Prometheus cannot scrape it. Check in the console whether it is dead for the cluster too."
          - exp_labels: {severity: critical, job: pods, instance: new, app_kubernetes_io_name: pegasus}
            exp_annotations:
              summary: "new is not responding"
              description: "Prometheus cannot scrape it. Check in the console whether it is dead for the cluster too."

  # The same table in two clusters, in one of which a partition gets most of the requests.
  - interval: 30s
    input_series:
      - {series: 'pegasus_meta_partition_requests_per_second{instance="a1",table="t",partition="busiest"}', values: '5000x60'}
      - {series: 'pegasus_meta_partition_requests_per_second{instance="a1",table="t",partition="average"}', values: '4000x60'}
      - {series: 'pegasus_meta_partition_requests_per_second{instance="b1",table="t",partition="busiest"}', values: '70000x60'}
      - {series: 'pegasus_meta_partition_requests_per_second{instance="b1",table="t",partition="average"}', values: '2000x60'}
    alert_rule_test:
      - eval_time: 15m
        alertname: PegasusPartitionHot
        exp_alerts:
          - exp_labels: {severity: warning, table: t}
            exp_annotations:
              summary: "A partition of t gets 70k requests per second, more than four times the average"
              description: "The console lists the hot keys of the table. More partitions do not help against a single hot key; spread it over several, or cache it in the application."

  # Partitions that are not served, and those that take no writes.
  - interval: 30s
    input_series:
      - {series: 'pegasus_meta_partitions{instance="m1",table="t",health="dead"}', values: '0x10 1x30'}
      - {series: 'pegasus_meta_partitions{instance="m1",table="t",health="unreadable"}', values: '0x10 2x30'}
      - {series: 'pegasus_meta_partitions{instance="m1",table="u",health="unwritable"}', values: '0x10 4x30'}
      - {series: 'pegasus_meta_partitions{instance="m1",table="v",health="ill"}', values: '3x120'}
    alert_rule_test:
      - eval_time: 8m
        alertname: PegasusPartitionsUnserved
        exp_alerts:
          - exp_labels: {severity: critical, table: t}
            exp_annotations:
              summary: "3 partitions of t have no primary"
              description: "They serve neither reads nor writes. A dead partition has lost all its members: bring one of its servers back, only they have the data."
      - eval_time: 8m
        alertname: PegasusPartitionsUnwritable
        exp_alerts:
          - exp_labels: {severity: critical, table: u}
            exp_annotations:
              summary: "4 partitions of u reject writes"
              description: "They have fewer replicas than mutation_2pc_min_replica_count requires. Bring servers back or add new ones."
      - {eval_time: 20m, alertname: PegasusPartitionsIll}
      - eval_time: 31m
        alertname: PegasusPartitionsIll
        exp_alerts:
          - exp_labels: {severity: warning, table: v}
            exp_annotations:
              summary: "3 partitions of v have been under-replicated for half an hour"
              description: "The console shows for each partition what is being done or what it is waiting for."

  # Disks: one fills, one is full, one fails; a log write fails.
  - interval: 30s
    input_series:
      - {series: 'pegasus_disk_available_bytes{instance="n1",disk="disk1"}', values: '10x40'}
      - {series: 'pegasus_disk_capacity_bytes{instance="n1",disk="disk1"}', values: '100x40'}
      - {series: 'pegasus_disk_status{instance="n1",disk="disk2"}', values: '1x40'}
      - {series: 'pegasus_disk_status{instance="n1",disk="disk3"}', values: '2x40'}
      - {series: 'pegasus_log_failures_total{instance="n1",shard="0"}', values: '0x20 1x20'}
      - {series: 'pegasus_replicas{instance="n1",role="failed"}', values: '2x40'}
    alert_rule_test:
      - {eval_time: 5m, alertname: PegasusDiskFilling}
      - eval_time: 11m
        alertname: PegasusDiskFilling
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, disk: disk1}
            exp_annotations:
              summary: "disk disk1 of n1 has 10% left"
              description: "Writes are rejected once limits.min_free_disk is reached. Add servers or disks before that."
      - eval_time: 2m
        alertname: PegasusDiskFull
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1, disk: disk2}
            exp_annotations:
              summary: "disk disk2 of n1 is full: writes are rejected"
              description: "Free space is below limits.min_free_disk. Free up space or move replicas to other disks."
      - eval_time: 1m
        alertname: PegasusDiskFailed
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1, disk: disk3}
            exp_annotations:
              summary: "disk disk3 of n1 has failed"
              description: "Other servers have taken over its replicas. Replace the disk and restart the server."
      - {eval_time: 9m, alertname: PegasusLogFailed}
      - eval_time: 12m
        alertname: PegasusLogFailed
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1, shard: "0"}
            exp_annotations:
              summary: "writing the log of shard 0 on n1 failed"
              description: "The disk of the log reported an error. The affected replicas are copied again from other servers."
      - eval_time: 6m
        alertname: PegasusReplicasFailed
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "2 replicas on n1 have failed"
              description: "They were set aside because of corruption or a disk error and are being copied again. The page of the node in the console says why."

  # Slowness: gets of one table, puts of another and the log of one server take long, the others do not.
  - interval: 30s
    input_series:
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="t",op="get",le="0.268435456"}', values: '0x60'}
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="t",op="get",le="0.536870912"}', values: '0+100x60'}
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="t",op="get",le="+Inf"}', values: '0+100x60'}
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="t",op="put",le="0.001048576"}', values: '0+100x60'}
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="t",op="put",le="+Inf"}', values: '0+100x60'}
      - {series: 'pegasus_log_write_duration_seconds_bucket{instance="n1",shard="0",le="0.001048576"}', values: '0+100x60'}
      - {series: 'pegasus_log_write_duration_seconds_bucket{instance="n1",shard="0",le="+Inf"}', values: '0+100x60'}
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="w",op="put",le="0.268435456"}', values: '0x60'}
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="w",op="put",le="0.536870912"}', values: '0+100x60'}
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="w",op="put",le="+Inf"}', values: '0+100x60'}
      - {series: 'pegasus_log_write_duration_seconds_bucket{instance="n2",shard="0",le="0.134217728"}', values: '0x60'}
      - {series: 'pegasus_log_write_duration_seconds_bucket{instance="n2",shard="0",le="0.268435456"}', values: '0+100x60'}
      - {series: 'pegasus_log_write_duration_seconds_bucket{instance="n2",shard="0",le="+Inf"}', values: '0+100x60'}
      - {series: 'pegasus_loop_busy_ratio{instance="n1",shard="1"}', values: '0.97x60'}
      - {series: 'pegasus_requests_failed_total{instance="n1",shard="0",class="read",error="ERR_BUSY"}', values: '0+300x60'}
      - {series: 'pegasus_requests_failed_total{instance="n1",shard="0",class="read",error="ERR_OBJECT_NOT_FOUND"}', values: '0+300x60'}
      - {series: 'pegasus_log_refusals_total{instance="n1",shard="0"}', values: '0+5x60'}
      - {series: 'pegasus_store_stalls_total{instance="n1",shard="0"}', values: '0+1x60'}
      - {series: 'pegasus_table_store_pending_compaction_bytes{instance="n1",table="t"}', values: '100000000000x120'}
    alert_rule_test:
      - eval_time: 20m
        alertname: PegasusReadsSlow
        exp_alerts:
          - exp_labels: {severity: warning, table: t, op: get}
            exp_annotations:
              summary: "p99 of get on t is 534.2ms"
              description: "The slow log (in the console, or remote command slow-log) shows where the time is spent."
      - eval_time: 20m
        alertname: PegasusWritesSlow
        exp_alerts:
          - exp_labels: {severity: warning, table: w, op: put}
            exp_annotations:
              summary: "p99 of put on w is 534.2ms"
              description: "The slow log (in the console, or remote command slow-log) shows where the time is spent."
      - eval_time: 20m
        alertname: PegasusLogSlow
        exp_alerts:
          - exp_labels: {severity: warning, instance: n2}
            exp_annotations:
              summary: "p99 of log writes on n2 is 267.1ms"
              description: "Every client write waits for the log. Look for a failing or overloaded disk."
      - eval_time: 20m
        alertname: PegasusLoopBusy
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, shard: "1"}
            exp_annotations:
              summary: "event loop 1 of n1 is 97% busy"
              description: "Its requests are queueing. Move partitions to other servers, or use more shards."
      - eval_time: 20m
        alertname: PegasusRequestsRefused
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, error: ERR_BUSY}
            exp_annotations:
              summary: "n1 fails 10 requests per second with ERR_BUSY"
              description: "ERR_BUSY and ERR_CAPACITY_EXCEEDED: overload. ERR_DISK_INSUFFICIENT: a full disk. ERR_LOCAL_APP_FAILURE: the store failed."
      - eval_time: 20m
        alertname: PegasusLogRefuses
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, shard: "0"}
            exp_annotations:
              summary: "the log of shard 0 on n1 is full"
              description: "Flushes cannot keep up with writes, or log.max_total_size is too small for the write load."
      - eval_time: 20m
        alertname: PegasusStoreStalls
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, shard: "0"}
            exp_annotations:
              summary: "a store of shard 0 on n1 cannot keep up with writes"
              description: "Writes to it wait, and fail with ERR_BUSY when too many do. The disk is too slow, or store.compaction_rate_limit is too low."
      - eval_time: 35m
        alertname: PegasusCompactionsBehind
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, table: t}
            exp_annotations:
              summary: "compactions of t on n1 are 93.13GiB behind"
              description: "Reads are getting slower and writes will stall. Raise store.max_background_jobs or store.compaction_rate_limit, or write less."

  # A loop hangs at minute 5 and is restarted at minute 10.
  - interval: 30s
    input_series:
      - {series: 'pegasus_loop_unanswered_seconds{instance="n1",shard="1"}', values: '0x9 0+30x10 0x20'}
    alert_rule_test:
      - {eval_time: 5m, alertname: PegasusLoopHangs}
      - eval_time: 6m
        alertname: PegasusLoopHangs
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1, shard: "1"}
            exp_annotations:
              summary: "event loop 1 of n1 has been hanging for 1m 0s"
              description: "Its partitions serve nothing, and other servers do not take over while the server itself seems alive. Save a goroutine dump if the debug port is enabled, then restart the server."
      - {eval_time: 15m, alertname: PegasusLoopHangs}

  # Of three metas one is cut off and votes in vain, one applies nothing any more, one takes no snapshots.
  - interval: 30s
    input_series:
      - {series: 'pegasus_meta_raft_last_contact_seconds{instance="m1"}', values: '0x60'}
      - {series: 'pegasus_meta_raft_last_contact_seconds{instance="m2"}', values: '0x9 0+30x50'}
      - {series: 'pegasus_meta_raft_term{instance="m1"}', values: '3x60'}
      - {series: 'pegasus_meta_raft_term{instance="m2"}', values: '3x9 3+1x50'}
      - {series: 'pegasus_meta_raft_commit_index{instance="m1"}', values: '0+100x60'}
      - {series: 'pegasus_meta_raft_applied_index{instance="m1"}', values: '0+100x60'}
      - {series: 'pegasus_meta_raft_applied_index{instance="m3"}', values: '0+100x10 1000x50'}
      - {series: 'pegasus_meta_raft_leader{instance="m1",leader="m1"}', values: '1x60'}
      - {series: 'pegasus_meta_raft_leader{instance="m3",leader="m1"}', values: '1x60'}
      - {series: 'pegasus_meta_raft_last_index{instance="m1"}', values: '0+2000x60'}
      - {series: 'pegasus_meta_raft_snapshot_index{instance="m1"}', values: '1000x60'}
    alert_rule_test:
      - {eval_time: 5m, alertname: PegasusMetaIsolated}
      - eval_time: 6m
        alertname: PegasusMetaIsolated
        exp_alerts:
          - exp_labels: {severity: warning, instance: m2}
            exp_annotations:
              summary: "m2 has had no contact with the meta leader for 1m 0s"
              description: "It is cut off from the other meta servers, or there is no leader. Until it is back the group tolerates one failure less."
      - {eval_time: 5m, alertname: PegasusMetaElections}
      - eval_time: 25m
        alertname: PegasusMetaElections
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "30 elections of a meta leader in 15 minutes"
              description: "Leadership is unstable: look for a slow disk or an overloaded machine, and for packet loss between the meta servers."
      - {eval_time: 12m, alertname: PegasusMetaBehind}
      - eval_time: 20m
        alertname: PegasusMetaBehind
        exp_alerts:
          - exp_labels: {severity: warning, instance: m3, leader: m1}
            exp_annotations:
              summary: "m3 is 3k changes behind the other meta servers"
              description: "It applies changes more slowly than the leader commits them, or does not receive them. If elected leader, it would have to catch up first."
      - {eval_time: 25m, alertname: PegasusMetaSnapshotLate}
      - eval_time: 30m
        alertname: PegasusMetaSnapshotLate
        exp_alerts:
          - exp_labels: {severity: warning, instance: m1}
            exp_annotations:
              summary: "m1 has 119k log entries since its last snapshot"
              description: "A snapshot is due every 8192 entries. The server's log says why it fails; look for a full disk. Until then the Raft log keeps growing."

  - interval: 1m
    input_series:
      - {series: 'pegasus_table_archive_lag_seconds{instance="r1", table="t"}', values: '5x10 60+60x20'}
      - {series: 'pegasus_table_archive_lag_seconds{instance="r2", table="t"}', values: '65x30'}
    alert_rule_test:
      - {eval_time: 12m, alertname: PegasusArchiveLags}
      - eval_time: 15m
        alertname: PegasusArchiveLags
        exp_alerts:
          - exp_labels: {severity: warning, table: t}
            exp_annotations:
              summary: "the archive of t is 5m 0s behind"
              description: "The table could not be restored as of now. The log of the replica servers says why: look for a provider that is out of reach, full or refuses the login. When the shard log has no room left to wait, the archive gets a gap that only a new backup closes."

  - interval: 1m
    input_series:
      - {series: 'pegasus_table_duplication_lag_seconds{instance="r1", table="t"}', values: '0.1x10 60+60x20'}
      - {series: 'pegasus_table_duplication_lag_seconds{instance="r2", table="t"}', values: '55x30'}
    alert_rule_test:
      - {eval_time: 11m, alertname: PegasusDuplicationLags}
      - eval_time: 15m
        alertname: PegasusDuplicationLags
        exp_alerts:
          - exp_labels: {severity: warning, table: t}
            exp_annotations:
              summary: "another cluster is 5m 0s behind with t"
              description: "`query_dup t -d` of the shell says why: look for a cluster that is out of reach, full or overloaded. When the shard log has no room left to wait, all records of the table are sent again."

  # One in eight partitions of a table does not answer, and one gets most of the requests.
  - interval: 30s
    input_series:
      - {series: 'pegasus_meta_probes_total{instance="m1",table="t",result="answered"}', values: '0+7x60'}
      - {series: 'pegasus_meta_probes_total{instance="m1",table="t",result="failed"}', values: '0x10 1+1x50'}
      - {series: 'pegasus_meta_probes_total{instance="m1",table="u",result="answered"}', values: '0+8x60'}
      - {series: 'pegasus_meta_probes_total{instance="m1",table="u",result="failed"}', values: '0x60'}
      - {series: 'pegasus_meta_partition_requests_per_second{instance="m1",table="t",partition="busiest"}', values: '5000x60'}
      - {series: 'pegasus_meta_partition_requests_per_second{instance="m1",table="t",partition="average"}', values: '700x60'}
      - {series: 'pegasus_meta_partition_requests_per_second{instance="m1",table="u",partition="busiest"}', values: '5000x60'}
      - {series: 'pegasus_meta_partition_requests_per_second{instance="m1",table="u",partition="average"}', values: '4000x60'}
    alert_rule_test:
      - {eval_time: 4m, alertname: PegasusUnavailable}
      - eval_time: 25m
        alertname: PegasusUnavailable
        exp_alerts:
          - exp_labels: {severity: critical, table: t}
            exp_annotations:
              summary: "12.5% of the reads that test t get no answer"
              description: "Clients have the same trouble. The console shows which partitions have no primary, and which servers are busy or out of reach."
      - eval_time: 15m
        alertname: PegasusPartitionHot
        exp_alerts:
          - exp_labels: {severity: warning, table: t}
            exp_annotations:
              summary: "A partition of t gets 5k requests per second, more than four times the average"
              description: "The console lists the hot keys of the table. More partitions do not help against a single hot key; spread it over several, or cache it in the application."

  # A table gets older and older backups, and a policy lacks one of its tables.
  - interval: 1m
    input_series:
      - {series: 'pegasus_meta_restorable_age_seconds{instance="m1", table="t"}', values: '0+60x100'}
      - {series: 'pegasus_meta_restorable_age_limit_seconds{instance="m1", table="t"}', values: '900x100'}
      - {series: 'pegasus_meta_backup_policy_missing_tables{instance="m1", policy="nightly"}', values: '0x10 1x100'}
    alert_rule_test:
      - {eval_time: 30m, alertname: PegasusBackupOutdated}
      - eval_time: 40m
        alertname: PegasusBackupOutdated
        exp_alerts:
          - exp_labels: {severity: warning, table: t}
            exp_annotations:
              summary: "t could only be restored as it was 40m 0s ago"
              description: "`ls_backup_policy` and `ls_backups` of the shell say why backups fail. If the table is archived (backup.archive), its archive has a gap or no backup to begin with: `backup t PROVIDER` closes it."
      - eval_time: 80m
        alertname: PegasusBackupLacksTable
        exp_alerts:
          - exp_labels: {severity: warning, policy: nightly}
            exp_annotations:
              summary: "a table of backup policy nightly does not exist any more"
              description: "`ls_backup_policy` of the shell names them. Restore or recall them, or take them out of the policy with `modify_backup_policy -p nightly -r ID`. Their last backups stay until then."

  # The problem list alerts once for each name, server and table. Dead servers have their own rule.
  - interval: 1m
    input_series:
      - {series: 'pegasus_problem_start_time_seconds{name="corruption",severity="critical",server="n1",table="t",subject="2.0"}', values: '1000x100'}
      - {series: 'pegasus_problem_start_time_seconds{name="corruption",severity="critical",server="n1",table="t",subject="2.1"}', values: '1000x100'}
      - {series: 'pegasus_problem_start_time_seconds{name="duplication_failing",severity="warning",table="t"}', values: '1000x100'}
      - {series: 'pegasus_problem_start_time_seconds{name="server_dead",severity="warning",server="n2"}', values: '1000x100'}
      - {series: 'pegasus_problem_start_time_seconds{name="certificate_expiring",severity="info",server="n1"}', values: '1000x100'}
    alert_rule_test:
      - {eval_time: 4m, alertname: PegasusProblemWarning}
      - eval_time: 2m
        alertname: PegasusProblemCritical
        exp_alerts:
          - exp_labels: {severity: critical, name: corruption, server: n1, table: t}
            exp_annotations:
              summary: "corruption on n1 in table t"
              description: "`pegasus-shell health` and the console show the details and the remedy."
      - eval_time: 6m
        alertname: PegasusProblemWarning
        exp_alerts:
          - exp_labels: {severity: warning, name: duplication_failing, table: t}
            exp_annotations:
              summary: "duplication_failing in table t"
              description: "`pegasus-shell health` and the console show the details and the remedy."
      - eval_time: 61m
        alertname: PegasusProblemInfo
        exp_alerts:
          - exp_labels: {severity: info, name: certificate_expiring, server: n1}
            exp_annotations:
              summary: "certificate_expiring on n1"
              description: "`pegasus-shell health` and the console show the details and the remedy."

  # A wrong clock alerts once and names its server; a jump of most clocks alerts at once.
  - interval: 30s
    input_series:
      - {series: 'pegasus_problem_start_time_seconds{name="clock_skew",severity="warning",server="n1"}', values: '1000x30'}
      - {series: 'pegasus_problem_start_time_seconds{name="clock_skew",severity="warning",server="n2"}', values: '_x14 1000 1000 stale'}
      - {series: 'pegasus_problem_start_time_seconds{name="clock_jumped",severity="warning"}', values: '1000x30'}
    alert_rule_test:
      - {eval_time: 8m, alertname: PegasusProblemWarning}
      - eval_time: 8m
        alertname: PegasusClockSkew
        exp_alerts:
          - exp_labels: {severity: warning, server: n1}
            exp_annotations:
              summary: "the clock of n1 is wrong"
              description: "The server uses the cluster time meanwhile. Correct the clock and check NTP, before most clocks are wrong."
      - eval_time: 1m
        alertname: PegasusClockJumped
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "most clocks have jumped"
              description: "Records expire by the new time. If it is wrong, correct the clocks before backups and dropped tables are deleted."

  # Network faults name their server or link, and alert only once. The probation of n1 comes and goes; that of n5 is short.
  - interval: 30s
    input_series:
      - series: 'pegasus_problem_start_time_seconds{name="server_on_probation",severity="warning",server="n1"}'
        values: '1000x5 stale _ 1240x5 stale _ 1480x5'
      - {series: 'pegasus_problem_start_time_seconds{name="server_on_probation",severity="warning",server="n5"}', values: '_x14 1000 1000 stale'}
      - {series: 'pegasus_problem_start_time_seconds{name="link_degraded",severity="warning",server="n2",subject="n3"}', values: '1000x30'}
      - {series: 'pegasus_problem_start_time_seconds{name="link_degraded",severity="warning",server="n4"}', values: '1000x30'}
      - {series: 'pegasus_problem_start_time_seconds{name="meta_link_broken",severity="warning",server="n3"}', values: '1000x30'}
      - {series: 'pegasus_ready{instance="n6"}', values: '0x30'}
      - {series: 'pegasus_ready{instance="n7"}', values: '1x14 0 0 1x14'}
    alert_rule_test:
      - {eval_time: 8m, alertname: PegasusProblemWarning}
      - eval_time: 8m
        alertname: PegasusServerNotReady
        exp_alerts:
          - exp_labels: {severity: warning, instance: n6}
            exp_annotations:
              summary: "n6 is running but not ready"
              description: "Its page /ready gives the reason: it has not joined the cluster, is isolated from the other servers, or has a stalled disk."
      - eval_time: 8m
        alertname: PegasusServerOnProbation
        exp_alerts:
          - exp_labels: {severity: warning, server: n1}
            exp_annotations:
              summary: "n1 is on probation"
              description: "Its network or disk is slow or unstable, so it has no primaries and writes do not wait for it. `pegasus-shell health` names the cause."
      - eval_time: 8m
        alertname: PegasusLinkDegraded
        exp_alerts:
          - exp_labels: {severity: warning, server: n2, subject: n3}
            exp_annotations:
              summary: "the link from n2 to n3 is degraded"
              description: "It is slow, unstable or broken. Check the path between the servers: cables, firewalls and the MTU."
          - exp_labels: {severity: warning, server: n4}
            exp_annotations:
              summary: "the link from n4 to its peers is degraded"
              description: "It is slow, unstable or broken. Check the path between the servers: cables, firewalls and the MTU."
      - eval_time: 8m
        alertname: PegasusMetaLinkBroken
        exp_alerts:
          - exp_labels: {severity: warning, server: n3}
            exp_annotations:
              summary: "n3 does not reach the meta leader"
              description: "It still serves, but gets no changes of tables or rights. Check the path between the two: firewalls and the MTU."

  # An overload names its table and alerts only once. That of n2 is short, and requests of clients that have gone do not count.
  - interval: 30s
    input_series:
      - series: 'pegasus_problem_start_time_seconds{name="overloaded",severity="warning",server="n1",table="noisy"}'
        values: '1000x5 stale _ 1240x30'
      - {series: 'pegasus_problem_start_time_seconds{name="overloaded",severity="warning",server="n2",table="noisy"}', values: '_x28 1000 1000 stale'}
      - {series: 'pegasus_problem_start_time_seconds{name="memory_exhausted",severity="warning",server="n3",subject="replies"}', values: '1000x40'}
      - {series: 'pegasus_table_requests_shed_total{instance="n1",table="noisy",reason="expired"}', values: '0+150x40'}
      - {series: 'pegasus_table_requests_shed_total{instance="n1",table="quiet",reason="abandoned"}', values: '0+150x40'}
    alert_rule_test:
      - {eval_time: 16m, alertname: PegasusProblemWarning}
      - eval_time: 16m
        alertname: PegasusOverloaded
        exp_alerts:
          - exp_labels: {severity: warning, server: n1, table: noisy}
            exp_annotations:
              summary: "table noisy overloads n1"
              description: "Requests wait long or are shed. `pegasus-shell health` shows the delay and the other affected tables. Throttle or split the table, or add servers."
      - eval_time: 16m
        alertname: PegasusMemoryExhausted
        exp_alerts:
          - exp_labels: {severity: warning, server: n3, subject: replies}
            exp_annotations:
              summary: "n3 has no memory left for replies"
              description: "Requests wait or are refused. Look for clients that read slowly or send large requests, or raise limits.max_memory."
      - eval_time: 16m
        alertname: PegasusRequestsShed
        exp_alerts:
          - exp_labels: {severity: warning, table: noisy}
            exp_annotations:
              summary: "5 requests per second to noisy are shed"
              description: "They expired in a queue, or found it full. The panel Time used by table shows which table causes it."

  # Redis and transaction reads are reads: 190 ms is slow for them, and 500 ms is not also a slow write.
  - interval: 1m
    input_series:
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="t",op="redis_read",le="0.1"}', values: '0x30'}
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="t",op="redis_read",le="0.19"}', values: '0+100x30'}
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="t",op="redis_read",le="+Inf"}', values: '0+100x30'}
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="t",op="transaction_read",le="0.5"}', values: '0+100x30'}
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="t",op="transaction_read",le="+Inf"}', values: '0+100x30'}
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="t",op="redis_write",le="0.5"}', values: '0+100x30'}
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="t",op="redis_write",le="+Inf"}', values: '0+100x30'}
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="t",op="transaction",le="0.5"}', values: '0+100x30'}
      - {series: 'pegasus_table_request_duration_seconds_bucket{table="t",op="transaction",le="+Inf"}', values: '0+100x30'}
    promql_expr_test:
      - expr: count by (alertname, op) (ALERTS{alertstate="firing", table="t"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="PegasusReadsSlow", op="redis_read"}', value: 1}
          - {labels: '{alertname="PegasusReadsSlow", op="transaction_read"}', value: 1}
          - {labels: '{alertname="PegasusWritesSlow", op="redis_write"}', value: 1}
          - {labels: '{alertname="PegasusWritesSlow", op="transaction"}', value: 1}

  # Clusters with the same names of tables and servers. The sound one hides no fault of the others.
  - interval: 1m
    input_series:
      - {series: 'pegasus_meta_restorable_age_seconds{cluster="a",table="t"}', values: '36000x30'}
      - {series: 'pegasus_meta_restorable_age_limit_seconds{cluster="a",table="t"}', values: '600x30'}
      - {series: 'pegasus_meta_restorable_age_seconds{cluster="sound",table="t"}', values: '3600x30'}
      - {series: 'pegasus_meta_restorable_age_limit_seconds{cluster="sound",table="t"}', values: '90000x30'}
      - {series: 'pegasus_meta_probes_total{namespace="b",table="t",result="failed"}', values: '0+1x30'}
      - {series: 'pegasus_meta_probes_total{cluster="sound",table="t",result="answered"}', values: '0+1000x30'}
      - {series: 'pegasus_meta_leading{cluster="sound",instance="m1"}', values: '1x30'}
      - {series: 'pegasus_meta_cluster{cluster="sound",instance="m1",cluster_name="pegasus"}', values: '1x30'}
      - {series: 'pegasus_meta_raft_leader{cluster="sound",instance="m1",leader="m1"}', values: '1x30'}
      - {series: 'pegasus_meta_leading{cluster="a",instance="m1"}', values: '0x30'}
      - {series: 'pegasus_build_info{namespace="b",instance="n1"}', values: '1x30'} # its meta servers were never seen
    promql_expr_test:
      - expr: count by (alertname, cluster, namespace) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="PegasusBackupOutdated", cluster="a"}', value: 1}
          - {labels: '{alertname="PegasusUnavailable", namespace="b"}', value: 1}
          - {labels: '{alertname="PegasusNoMetaLeader", cluster="a"}', value: 1}
          - {labels: '{alertname="PegasusNoMetaLeader", namespace="b"}', value: 1}

  # No server has ever been seen.
  - interval: 1m
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - {labels: 'ALERTS{alertname="PegasusNoMetaLeader", alertstate="firing", severity="critical"}', value: 1}

  # A CPU limit stops n1 until minute 20, and n2 is starved of processors. n3 is merely busy.
  - interval: 1m
    input_series:
      - {series: 'pegasus_loop_stall_seconds_total{instance="n1",shard="0",cause="throttled"}', values: '0+12x20 240x10'}
      - {series: 'pegasus_loop_stall_seconds_total{instance="n1",shard="1",cause="throttled"}', values: '0+9x20 180x10'}
      - {series: 'pegasus_loop_stall_seconds_total{instance="n2",shard="0",cause="run_queue"}', values: '0+36x20 720x10'}
      - {series: 'pegasus_loop_stall_seconds_total{instance="n3",shard="0",cause="cpu"}', values: '0+36x30'}
      - {series: 'pegasus_loop_stall_seconds_total{instance="n3",shard="0",cause="run_queue"}', values: '0+18x30'}
      - {series: 'pegasus_loop_stall_seconds_total{instance="n3",shard="0",cause="gc"}', values: '0+3x30'}
    alert_rule_test:
      - {eval_time: 9m, alertname: PegasusLoopStalls}
      - eval_time: 19m
        alertname: PegasusLoopStalls
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, cause: throttled}
            exp_annotations:
              summary: "an event loop of n1 loses 20% of its time to stalls: throttled"
              description: "All of its requests wait meanwhile. For throttled, remove the CPU limit. For run_queue, lock or paused, give the server its own processors. For gc, give it more memory. For disk, turn off swap. `slow_log` lists the stalls."
          - exp_labels: {severity: warning, instance: n2, cause: run_queue}
            exp_annotations:
              summary: "an event loop of n2 loses 60% of its time to stalls: run_queue"
              description: "All of its requests wait meanwhile. For throttled, remove the CPU limit. For run_queue, lock or paused, give the server its own processors. For gc, give it more memory. For disk, turn off swap. `slow_log` lists the stalls."
      - {eval_time: 25m, alertname: PegasusLoopStalls}
