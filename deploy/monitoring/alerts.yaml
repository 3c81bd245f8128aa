# docs/guides/monitoring.md explains the metrics. "critical" means that calls are failing or soon will. Tests: test/deploy/alerts.yaml.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastNodeDown
        expr: up{job=~"holdfast.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The node is unreachable, or rejects the scrape.
      - alert: HoldfastNodesDown
        expr: count by (job) (up{job=~"holdfast.*"} == 0) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Several nodes are unreachable, so ranges may lack a majority. See `holdfast status`.
      - alert: HoldfastNotScraped
        expr: absent(up{job=~"holdfast.*"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: No job scrapes Holdfast, so no other alert can fire.
      - alert: HoldfastNotReady
        expr: holdfast_ready == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The node runs but is not ready; /readyz says why.
      - alert: HoldfastRangeWithoutLeader
        expr: holdfast_ranges_without_leader > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Ranges on this node have no known leader. See `holdfast status`.
      - alert: HoldfastDiskFull
        expr: holdfast_disk_full == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The disk is full. Writes are rejected once no node has free space.
      - alert: HoldfastRequestsFail
        expr: >-
          sum without (kind, code) (rate(holdfast_requests_total{code=~"OVERLOADED|DISK_FULL|DEADLINE_EXCEEDED|UNAVAILABLE"}[5m]))
          / sum without (kind, code) (rate(holdfast_requests_total[5m])) > 0.01
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: Over 1 % of the requests to this node fail.
      - alert: HoldfastCertificateExpiresSoon
        expr: holdfast_certificate_expiry_seconds < 30 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The certificate or its CA expires within 30 days. See `holdfast cert renew`.
      - alert: HoldfastCertificateExpires
        expr: holdfast_certificate_expiry_seconds < 3 * 86400
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The certificate or its CA expires within 3 days; the node will then lose all connections.
      - alert: HoldfastAccessDenied
        expr: rate(holdfast_requests_rejected_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Connections or calls keep failing authentication or permission checks. See `access denied` in the log.
      - alert: HoldfastSlowWalFsync
        expr: histogram_quantile(0.99, rate(holdfast_wal_fsync_seconds_bucket[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The p99 latency of WAL fsyncs is above 50 ms, and every write waits for it.
      - alert: HoldfastSlowMainLoop
        expr: histogram_quantile(0.99, rate(holdfast_loop_iteration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The p99 duration of main loop iterations is above 100 ms, and all requests wait for it.
      - alert: HoldfastEventLoopDelayed
        expr: histogram_quantile(0.99, rate(holdfast_event_loop_delay_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Timers are over 250 ms late, so elections become likely.
      - alert: HoldfastLongGcPauses
        expr: histogram_quantile(0.99, rate(nodejs_gc_duration_seconds_bucket{kind="major"}[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Full garbage collections take over 100 ms.
      - alert: HoldfastHighCpu
        expr: rate(process_cpu_seconds_total[5m]) > 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The node uses a whole core, which is all that its main loop can use. Add nodes.
      - alert: HoldfastClockOffset
        expr: abs(holdfast_clock_offset_seconds) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The clock differs from the median of all nodes by more than a second.
      - alert: HoldfastPeersMissing
        expr: >-
          holdfast_peer_connections{direction="out"}
          < on (job) group_left 3 * (sum by (job) (holdfast_ready) - 1)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The node lacks connections to other nodes that are ready. See the lines `session to node` in its log.
      - alert: HoldfastEntriesUncommitted
        expr: holdfast_raft_uncommitted_entries_max > 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A range does not commit its entries; its followers are slow or gone.
      - alert: HoldfastEntriesUnapplied
        expr: holdfast_raft_unapplied_entries_max > 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A replica is falling behind in applying committed entries.
      - alert: HoldfastStateStoreSlow
        expr: holdfast_write_buffer_bytes > 48 * 2^20
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: LevelDB is not keeping up. Writes are rejected once the write buffer reaches 64 MiB.
      - alert: HoldfastHistoryPinned
        expr: holdfast_history_pinned_seconds > 6 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A scan, export or watcher has blocked MVCC garbage collection for six hours. See `holdfast status`.
      - alert: HoldfastSnapshotsFail
        expr: increase(holdfast_snapshots_total{outcome="failed"}[10m]) > 20
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: More than 20 snapshot transfers failed in ten minutes. A few are normal, as long transfers are interrupted and resumed.
      - alert: HoldfastSnapshotStuck
        expr: holdfast_snapshots_in_progress > 0 unless rate(holdfast_snapshot_bytes_total[5m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A snapshot transfer is making no progress.
      - alert: HoldfastManyConnections
        expr: holdfast_client_connections > 0.8 * 4096
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The node is near its limit of 4,096 client connections.
      - alert: HoldfastRequestBacklog
        expr: holdfast_client_request_bytes > 0.75 * 128 * 2^20
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Requests in flight are near the limit of 128 MiB, above which new ones are rejected.
