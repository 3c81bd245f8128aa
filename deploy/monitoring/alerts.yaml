# docs/guides/monitoring.md explains the metrics. Critical: calls fail, or soon will. Tests: test/deploy/alerts.yaml.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastNodeDown
        expr: up{job=~"holdfast.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The node does not answer, or refuses the scrape.
      - alert: HoldfastNodesDown
        expr: count by (job) (up{job=~"holdfast.*"} == 0) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Several nodes do not answer, so ranges may lack a majority. See `holdfast status`.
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
          summary: The disk is full. Writes are refused once no node has room.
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
          summary: The certificate or its authority expires within 30 days. See `holdfast cert renew`.
      - alert: HoldfastCertificateExpires
        expr: holdfast_certificate_expiry_seconds < 3 * 86400
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The certificate or its authority expires within 3 days; then the node is cut off.
      - alert: HoldfastAccessDenied
        expr: rate(holdfast_requests_rejected_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Connections or calls keep being refused. See the lines `refused` in the log.
      - alert: HoldfastSlowWalFsync
        expr: histogram_quantile(0.99, rate(holdfast_wal_fsync_seconds_bucket[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The p99 of fsync is above 50 ms, and every write waits for it.
      - alert: HoldfastSlowMainLoop
        expr: histogram_quantile(0.99, rate(holdfast_loop_iteration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The p99 of turns of the main loop is above 100 ms, and all requests wait for it.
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
          summary: The clock is over a second off those of the other nodes.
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
          summary: A replica stays behind with applying its entries.
      - alert: HoldfastStateStoreSlow
        expr: holdfast_write_buffer_bytes > 48 * 2^20
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: LevelDB does not keep up. At 64 MiB writes are refused.
      - alert: HoldfastHistoryPinned
        expr: holdfast_history_pinned_seconds > 6 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A scan, export or watcher has kept replaced data on disk for six hours. See `holdfast status`.
      - alert: HoldfastSnapshotsFail
        expr: increase(holdfast_snapshots_total{outcome="failed"}[10m]) > 20
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Snapshots end early more often than large ones do by design.
      - alert: HoldfastSnapshotStuck
        expr: holdfast_snapshots_in_progress > 0 unless rate(holdfast_snapshot_bytes_total[5m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A snapshot is open, but no data moves.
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
          summary: Unanswered requests are near 128 MiB, at which new ones are refused.
