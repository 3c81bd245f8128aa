# docs/reference/metrics.md explains the metrics. "critical" means that calls are failing or soon will. Tests: test/deploy/alerts.yaml.
#
# These rules watch one cluster. Their selectors name it in the label holdfast_cluster, and so does every alert. For another cluster,
# load a copy in which that name is replaced, as the Helm chart does. See docs/guides/monitoring.md.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastNodeDown
        expr: up{holdfast_cluster="default",job=~"holdfast.*"} == 0
        for: 2m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The node is unreachable, or rejects the scrape.
      - alert: HoldfastNodesDown
        expr: count by (job) (up{holdfast_cluster="default",job=~"holdfast.*"} == 0) > 1
        for: 1m
        labels: { severity: critical, holdfast_cluster: "default" }
        annotations:
          summary: Several nodes are unreachable, so ranges may lack a majority. See `holdfast status`.
      - alert: HoldfastNotScraped
        expr: absent(up{holdfast_cluster="default",job=~"holdfast.*"})
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: No job scrapes the nodes of this cluster with the label holdfast_cluster, so no other alert on them can fire.
      # Nothing tells which cluster such a job belongs to, so every copy of these rules reports it. It may hide critical alerts.
      - alert: HoldfastJobWithoutCluster
        expr: >-
          count by (job) (up{holdfast_cluster="",job=~"(holdfast|app-hosts|app-runners|backup-follow).*"}
          or holdfast_ready{holdfast_cluster=""} or holdfast_host_store_up{holdfast_cluster=""}
          or holdfast_runner_hosts{holdfast_cluster=""} or holdfast_backup_lag_seconds{holdfast_cluster=""})
        for: 2m
        labels: { severity: critical, holdfast_cluster: "default" }
        annotations:
          summary: The job {{ $labels.job }} lacks the label holdfast_cluster, so no other alert sees it. Set that in its relabel_configs.
      - alert: HoldfastNotReady
        expr: holdfast_ready{holdfast_cluster="default"} == 0
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The node runs but is not ready; /readyz says why.
      - alert: HoldfastRangesUnderReplicated
        expr: max by (job) (holdfast_ranges_under_replicated{holdfast_cluster="default"}) > 0
        for: 10m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: Ranges have fewer live replicas than the replication factor. See `holdfast placement status`.
      - alert: HoldfastDataFilesLost
        expr: holdfast_data_files_lost{holdfast_cluster="default"} == 1
        labels: { severity: critical, holdfast_cluster: "default" }
        annotations:
          summary: Data files were deleted or replaced. Do not restart the node, but take a backup now. See `holdfast status`.
      - alert: HoldfastScrubFailing
        expr: holdfast_scrub_failing{holdfast_cluster="default"} == 1
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The node's data may not survive a restart. See `cannot be verified` in its log.
      - alert: HoldfastBackupTooOld
        expr: >-
          time() - (kube_cronjob_status_last_successful_time{holdfast_cluster="default"}
          or node_textfile_mtime_seconds{holdfast_cluster="default",file=~".*holdfast-backup.prom"}) > 30 * 3600
        for: 10m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The daily backup job has not succeeded for 30 hours.
      - alert: HoldfastBackupMissing
        expr: >-
          absent(kube_cronjob_status_last_successful_time{holdfast_cluster="default"}
          or node_textfile_mtime_seconds{holdfast_cluster="default",file=~".*holdfast-backup.prom"})
        for: 15m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: No backup job of this cluster has ever succeeded, or its metric is not scraped or lacks the label holdfast_cluster.
      - alert: HoldfastRangeWithoutLeader
        expr: holdfast_ranges_without_leader{holdfast_cluster="default"} > 0
        for: 1m
        labels: { severity: critical, holdfast_cluster: "default" }
        annotations:
          summary: Ranges on this node have no known leader. See `holdfast status`.
      - alert: HoldfastDiskFull
        expr: holdfast_disk_full{holdfast_cluster="default"} == 1
        for: 1m
        labels: { severity: critical, holdfast_cluster: "default" }
        annotations:
          summary: The disk is full. Writes are rejected once no node has free space.
      - alert: HoldfastRequestsFail
        expr: >-
          sum without (kind, code) (
          rate(holdfast_requests_total{holdfast_cluster="default",code=~"OVERLOADED|DISK_FULL|DEADLINE_EXCEEDED|UNAVAILABLE"}[5m]))
          / sum without (kind, code) (rate(holdfast_requests_total{holdfast_cluster="default"}[5m])) > 0.01
        for: 10m
        labels: { severity: critical, holdfast_cluster: "default" }
        annotations:
          summary: Over 1 % of the requests to this node fail.
      - alert: HoldfastCertificateExpiresSoon
        expr: holdfast_certificate_expiry_seconds{holdfast_cluster="default"} < 30 * 86400
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The certificate or its CA expires within 30 days. See `holdfast cert renew`.
      - alert: HoldfastCertificateExpires
        expr: holdfast_certificate_expiry_seconds{holdfast_cluster="default"} < 3 * 86400
        for: 5m
        labels: { severity: critical, holdfast_cluster: "default" }
        annotations:
          summary: The certificate or its CA expires within 3 days; the node will then lose all connections.
      - alert: HoldfastAccessDenied
        expr: rate(holdfast_requests_rejected_total{holdfast_cluster="default"}[5m]) > 0
        for: 10m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: Connections or calls keep failing authentication or permission checks. See `access denied` in the log.
      - alert: HoldfastSlowWalFsync
        expr: histogram_quantile(0.99, rate(holdfast_wal_fsync_seconds_bucket{holdfast_cluster="default"}[5m])) > 0.05
        for: 10m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The p99 latency of WAL fsyncs is above 50 ms, and every write waits for it.
      - alert: HoldfastSlowMainLoop
        expr: histogram_quantile(0.99, rate(holdfast_loop_iteration_seconds_bucket{holdfast_cluster="default"}[5m])) > 0.1
        for: 10m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The p99 duration of main loop iterations is above 100 ms, and all requests wait for it.
      - alert: HoldfastEventLoopDelayed
        expr: histogram_quantile(0.99, rate(holdfast_event_loop_delay_seconds_bucket{holdfast_cluster="default"}[5m])) > 0.25
        for: 10m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: Timers are over 250 ms late, so elections become likely.
      - alert: HoldfastLongGcPauses
        expr: histogram_quantile(0.99, rate(nodejs_gc_duration_seconds_bucket{holdfast_cluster="default",job=~"holdfast.*",kind="major"}[5m])) > 0.1
        for: 10m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: Full garbage collections take over 100 ms.
      - alert: HoldfastHighCpu
        expr: rate(process_cpu_seconds_total{holdfast_cluster="default",job=~"holdfast.*"}[5m]) > 0.9
        for: 10m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The node uses a whole core, which is all that its main loop can use. Add nodes.
      - alert: HoldfastClockOffset
        expr: abs(holdfast_clock_offset_seconds{holdfast_cluster="default"}) > 1
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The clock differs from the median of all nodes by more than a second.
      - alert: HoldfastClusterTimeAhead
        expr: max by (job) (holdfast_cluster_time_ahead_seconds{holdfast_cluster="default"}) > 10
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: Most clocks were ahead, and the cluster's time still is. Timers may have fired early. See `holdfast status`.
      - alert: HoldfastPeersMissing
        expr: >-
          holdfast_peer_connections{holdfast_cluster="default",direction="out"}
          < on (job) group_left 3 * (sum by (job) (holdfast_ready{holdfast_cluster="default"}) - 1)
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The node lacks connections to other nodes that are ready. See the lines `session to node` in its log.
      - alert: HoldfastEntriesUncommitted
        expr: holdfast_raft_uncommitted_entries_max{holdfast_cluster="default"} > 1000
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: A range does not commit its entries; its followers are slow or gone.
      - alert: HoldfastEntriesUnapplied
        expr: holdfast_raft_unapplied_entries_max{holdfast_cluster="default"} > 1000
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: A replica is falling behind in applying committed entries.
      - alert: HoldfastStateStoreSlow
        expr: holdfast_write_buffer_bytes{holdfast_cluster="default"} > 48 * 2^20
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: LevelDB is not keeping up. Writes are rejected once the write buffer reaches 64 MiB.
      - alert: HoldfastTransactionConflicts
        expr: |
          (sum without (reason) (rate(holdfast_transaction_conflicts_total{holdfast_cluster="default"}[5m])) > 1)
          / sum without (kind, code) (rate(holdfast_requests_total{holdfast_cluster="default"}[5m])) > 0.1
        for: 15m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: Over a tenth of the requests end in a transaction conflict. Look for keys that many transactions read and write.
      - alert: HoldfastWriteStalls
        expr: rate(holdfast_write_stall_seconds_total{holdfast_cluster="default"}[5m]) > 0.25
        for: 10m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: Writes are waiting for compaction. Raise --cache-size, use a faster disk, or add nodes.
      - alert: HoldfastHistoryPinned
        expr: holdfast_history_pinned_seconds{holdfast_cluster="default"} > 6 * 3600
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: A scan, export or watcher has blocked MVCC garbage collection for six hours. See `holdfast status`.
      - alert: HoldfastLockStuck
        expr: holdfast_oldest_lock_seconds{holdfast_cluster="default"} > 30
        for: 1m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: Keys are blocked by a transaction whose home range does not answer. `holdfast status` names that range.
      - alert: HoldfastSnapshotsFail
        expr: increase(holdfast_snapshots_total{holdfast_cluster="default",outcome="failed"}[10m]) > 20
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: More than 20 snapshot transfers failed in ten minutes. A few are normal, as long transfers are interrupted and resumed.
      - alert: HoldfastSnapshotStuck
        expr: >-
          holdfast_snapshots_in_progress{holdfast_cluster="default"} > 0
          unless rate(holdfast_snapshot_bytes_total{holdfast_cluster="default"}[5m]) > 0
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: A snapshot transfer is making no progress.
      - alert: HoldfastManyConnections
        expr: holdfast_client_connections{holdfast_cluster="default"} > 0.8 * 4096
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The node is near its limit of 4,096 client connections.
      - alert: HoldfastRequestBacklog
        expr: holdfast_client_request_bytes{holdfast_cluster="default"} > 0.75 * 128 * 2^20
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: Requests in flight are near the limit of 128 MiB, above which new ones are rejected.
  # docs/reference/metrics.md explains these metrics.
  - name: holdfast-hosts
    rules:
      - alert: HoldfastHostDown
        expr: up{holdfast_cluster="default",job=~"app-hosts.*"} == 0
        for: 2m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The host is unreachable, or rejects the scrape.
      - alert: HoldfastHostCannotReadStore
        expr: holdfast_host_store_up{holdfast_cluster="default"} == 0
        for: 2m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The host cannot read its shards in time, so alerts about their contents cannot fire.
      # The console and `holdfast app status` apply the same rule. The other kinds are retried, and are listed if their failure lasts.
      - alert: HoldfastOperationFailing
        expr: >-
          (sum without (outcome) (
          increase(holdfast_host_calls_total{holdfast_cluster="default",outcome="failed",kind!~"timer|tick|handler|load|consumer"}[5m])) >= 5)
          > 0.05 * sum without (outcome) (increase(holdfast_host_calls_total{holdfast_cluster="default",outcome=~"ok|rejected|failed"}[5m]))
        for: 1m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: "Over 5% of an operation fail on this host: {{ $labels.kind }} {{ $labels.type }} {{ $labels.name }}. See the app's log."
      - alert: HoldfastHostRequestsFailing
        expr: >-
          sum by (app, type) (rate(holdfast_host_requests_total{holdfast_cluster="default",code!="OK"}[5m]))
          > 0.05 * sum by (app, type) (rate(holdfast_host_requests_total{holdfast_cluster="default"}[5m]))
        for: 10m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: Hosts answer more than 5% of requests with an error. After a deploy, check that entities can be loaded.
      - alert: HoldfastHostRequestsSlow
        expr: histogram_quantile(0.99, sum by (app, type, le) (rate(holdfast_host_request_seconds_bucket{holdfast_cluster="default"}[5m]))) > 1
        for: 10m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: More than 1% of requests take over a second.
      # No duration is too long for every task, so this compares each task's mean with its own past.
      - alert: HoldfastTasksSlow
        expr: >-
          (sum by (app, task) (rate(holdfast_host_task_seconds_sum{holdfast_cluster="default"}[5m]))
          / sum by (app, task) (rate(holdfast_host_task_seconds_count{holdfast_cluster="default"}[5m])) > 1)
          > 3 * sum by (app, task) (rate(holdfast_host_task_seconds_sum{holdfast_cluster="default"}[1d] offset 1h))
          / sum by (app, task) (rate(holdfast_host_task_seconds_count{holdfast_cluster="default"}[1d] offset 1h))
        for: 10m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The task's attempts take {{ $value | humanizeDuration }}, over three times as long as usual. Check the service that it calls.
      - alert: HoldfastTaskBacklog
        expr: >-
          sum by (app, task) (holdfast_host_tasks_queued{holdfast_cluster="default"}
          unless on (job, app) holdfast_host_paused{holdfast_cluster="default"} == 1) > 1000
        for: 15m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: Tasks are waiting for slots. Add hosts, or raise the task's concurrency.
      - alert: HoldfastMessageBacklog
        expr: >-
          sum by (app, type) (holdfast_host_outbox_bytes{holdfast_cluster="default"}
          unless on (job, app) holdfast_host_paused{holdfast_cluster="default"} == 1) > 1000000
        for: 15m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: Messages are waiting. Their receivers are slow, suspended, or have no host.
      - alert: HoldfastAppOverloaded
        expr: max by (app, queue) (max_over_time(holdfast_host_overload_wait_seconds{holdfast_cluster="default"}[2m])) > 0
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: An app refuses requests, or is behind with its background work. The label queue says what waits longest. Add hosts.
      - alert: HoldfastTimersFailing
        expr: sum by (app, type) (holdfast_host_failing_timers{holdfast_cluster="default"}) > 0
        for: 5m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: A timer handler keeps failing. The host's log names the entity and the error.
      - alert: HoldfastEntitiesSuspended
        expr: sum by (app, type) (holdfast_host_suspended_entities{holdfast_cluster="default"}) > 0
        for: 2m
        labels: { severity: critical, holdfast_cluster: "default" }
        annotations:
          summary: Calls to suspended entities fail. See `holdfast entity list TYPE --suspended`.
      - alert: HoldfastEntitiesNearLimit
        expr: sum by (app, type) (holdfast_host_large_entities{holdfast_cluster="default"}) > 0
        for: 15m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: Entities have passed half of a size limit, at which their commands will fail. See `holdfast entity list TYPE --failing`.
      - alert: HoldfastDeadLetters
        expr: sum by (app, type) (holdfast_host_dead_letters{holdfast_cluster="default"}) > 0
        for: 2m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: Messages were dead-lettered. See `holdfast dead-letter`.
      - alert: HoldfastRunsStuck
        expr: sum by (app, workflow) (holdfast_host_runs_stuck{holdfast_cluster="default"}) > 0
        for: 10m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: Runs have a task that has failed permanently or has no worker.
      # It has no delay, because a deployed app may go to sleep, and export nothing, soon after it has checked its runs.
      - alert: HoldfastRunsDiverged
        expr: sum by (app, workflow) (holdfast_host_runs_diverged{holdfast_cluster="default"}) > 0
        labels: { severity: critical, holdfast_cluster: "default" }
        annotations:
          summary: The code cannot replay {{ $value }} open runs. Roll it back, or see `holdfast workflow list --diverged`.
      - alert: HoldfastRunsOnOldVersion
        expr: sum by (app, workflow) (holdfast_host_runs_on_old_version{holdfast_cluster="default"}) > 0
        for: 10m
        labels: { severity: info, holdfast_cluster: "default" }
        annotations:
          summary: Keep the old version of the function, which {{ $value }} open runs still use. See `holdfast workflow tasks`.
      - alert: HoldfastRunsOnOldPatch
        expr: sum by (app, workflow) (holdfast_host_runs_on_old_patch{holdfast_cluster="default"}) > 0
        for: 10m
        labels: { severity: info, holdfast_cluster: "default" }
        annotations:
          summary: Keep the old branches of the patches that {{ $value }} open runs have missed. See `holdfast workflow count`.
      - alert: HoldfastConsumerLag
        expr: >-
          sum by (app, consumer) (holdfast_host_consumer_lag_commits{holdfast_cluster="default"}
          unless on (job, app) holdfast_host_paused{holdfast_cluster="default"} == 1) > 10000
        for: 15m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The consumer is far behind, or no host runs it.
      - alert: HoldfastConsumerDeadLetters
        expr: sum by (app, consumer) (holdfast_host_consumer_dead_letters{holdfast_cluster="default"}) > 0
        for: 2m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The consumer has dead-lettered commits. See `holdfast consumer list`.
      - alert: HoldfastConsumerMissedCommits
        expr: sum by (app, consumer) (holdfast_host_consumer_missed_commits{holdfast_cluster="default"}) > 0
        for: 2m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The consumer has stopped, because commits were deleted before it read them. See `holdfast consumer list`.
  - name: holdfast-runners
    rules:
      - alert: HoldfastRunnerDown
        expr: up{holdfast_cluster="default",job=~"app-runners.*"} == 0
        for: 2m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The runner is unreachable, or rejects the scrape.
      # Service discovery drops the targets of deleted pods, so this compares with the past.
      - alert: HoldfastNoRunner
        expr: >-
          count by (job) (last_over_time(up{holdfast_cluster="default",job=~"app-runners.*"}[7d]))
          unless count by (job) (up{holdfast_cluster="default",job=~"app-runners.*"} == 1)
        for: 1m
        labels: { severity: critical, holdfast_cluster: "default" }
        annotations:
          summary: No runner is reachable, so no deployed app runs.
      - alert: HoldfastAppWithoutRunner
        expr: >-
          count by (job, app) (last_over_time(holdfast_runner_hosts{holdfast_cluster="default"}[1d]))
          unless count by (job, app) (holdfast_runner_hosts{holdfast_cluster="default"})
        for: 2m
        labels: { severity: critical, holdfast_cluster: "default" }
        annotations:
          summary: No runner reports the app any more. See `holdfast app status`, and the runners' --apps.
      - alert: HoldfastAppCrashLooping
        expr: sum by (job, app) (increase(holdfast_runner_host_crashes_total{holdfast_cluster="default"}[15m])) > 3
        for: 1m
        labels: { severity: critical, holdfast_cluster: "default" }
        annotations:
          summary: The app's hosts keep crashing. See `holdfast app status` and `holdfast logs`.
      - alert: HoldfastVisitorsWithoutHost
        expr: >-
          (sum without (outcome) (increase(holdfast_runner_connections_total{holdfast_cluster="default",outcome="failed"}[5m])) >= 5)
          > 0.05 * sum without (outcome) (increase(holdfast_runner_connections_total{holdfast_cluster="default",outcome=~"ok|failed"}[5m]))
        for: 1m
        labels: { severity: critical, holdfast_cluster: "default" }
        annotations:
          summary: The runner finds no host for over 5% of the app's HTTP connections. See `holdfast app status`.
      - alert: HoldfastAppLacksMemory
        expr: sum by (job, app) (holdfast_runner_unplaced_hosts{holdfast_cluster="default"}) > 0
        for: 10m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: No runner has memory for some of the app's hosts. Add a runner.
      - alert: HoldfastAppPaused
        expr: max by (job, app) (holdfast_runner_paused{holdfast_cluster="default"} or holdfast_host_paused{holdfast_cluster="default"}) == 1
        for: 15m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The app is paused, and starts no work. `holdfast app status` says why. Silence this for a staging copy.
      # A process that restarts quickly is never down for long enough to fire another alert.
      - alert: HoldfastProcessRestarting
        expr: changes(process_start_time_seconds{holdfast_cluster="default",job=~"(holdfast|app-hosts|app-runners|backup-follow).*"}[15m]) > 3
        for: 1m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The process keeps restarting. See its log.
  - name: holdfast-backup-follow
    rules:
      - alert: HoldfastBackupFollowDown
        expr: up{holdfast_cluster="default",job=~"backup-follow.*"} == 0
        for: 2m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The continuous backup is unreachable. After ten minutes without it, some points in time can never be restored.
      - alert: HoldfastBackupLagging
        expr: holdfast_backup_lag_seconds{holdfast_cluster="default"} > 300
        for: 1m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The continuous backup has completed nothing for five minutes. See its log.
      - alert: HoldfastBackupGap
        expr: holdfast_backup_gap_age_seconds{holdfast_cluster="default"} < 3600
        for: 1m
        labels: { severity: warning, holdfast_cluster: "default" }
        annotations:
          summary: The continuous backup has missed changes. `holdfast backup list` shows which times can be restored.
