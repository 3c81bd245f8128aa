# For `promtool test rules`. In each case the instance "bad" is beyond the threshold, and "good" is not.
# two-clusters.ts runs each case again, beside another cluster.
rule_files: [../../deploy/monitoring/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - { series: 'up{holdfast_cluster="default",instance="bad",job="holdfast"}', values: 0x30 }
      - { series: 'up{holdfast_cluster="default",instance="good",job="holdfast"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastNodeDown",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'up{holdfast_cluster="default",instance="a",job="holdfast-bad"}', values: 0x30 }
      - { series: 'up{holdfast_cluster="default",instance="b",job="holdfast-bad"}', values: 0x30 }
      - { series: 'up{holdfast_cluster="default",instance="a",job="holdfast-good"}', values: 0x30 }
      - { series: 'up{holdfast_cluster="default",instance="b",job="holdfast-good"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="HoldfastNodesDown",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{job="holdfast-bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'up{holdfast_cluster="default",instance="a",job="other"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="HoldfastNotScraped",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'up{instance="a",job="app-hosts-bad"}', values: 1x30 }
      - { series: 'up{holdfast_cluster="default",instance="a",job="app-hosts-good"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="HoldfastJobWithoutCluster",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{job="app-hosts-bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_ready{holdfast_cluster="default",instance="bad",job="holdfast"}', values: 0x30 }
      - { series: 'holdfast_ready{holdfast_cluster="default",instance="good",job="holdfast"}', values: 1x10 0 0 1x18 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastNotReady",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_ranges_under_replicated{holdfast_cluster="default",job="bad"}', values: 2x30 }
      - { series: 'holdfast_ranges_under_replicated{holdfast_cluster="default",job="good"}', values: 2x15 0x15 }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="HoldfastRangesUnderReplicated",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{job="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_data_files_lost{holdfast_cluster="default",instance="bad"}', values: 1x30 }
      - { series: 'holdfast_data_files_lost{holdfast_cluster="default",instance="good"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastDataFilesLost",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_scrub_failing{holdfast_cluster="default",instance="bad"}', values: 1x30 }
      - { series: 'holdfast_scrub_failing{holdfast_cluster="default",instance="good"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastScrubFailing",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'kube_cronjob_status_last_successful_time{holdfast_cluster="default",instance="bad"}', values: -108000+0x30 }
      - { series: 'kube_cronjob_status_last_successful_time{holdfast_cluster="default",instance="good"}', values: -86400+0x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastBackupTooOld",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'node_textfile_mtime_seconds{holdfast_cluster="default",file="other.prom"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="HoldfastBackupMissing",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_ranges_without_leader{holdfast_cluster="default",instance="bad"}', values: 2x30 }
      - { series: 'holdfast_ranges_without_leader{holdfast_cluster="default",instance="good"}', values: 0x14 2 0x14 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastRangeWithoutLeader",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_disk_full{holdfast_cluster="default",instance="bad"}', values: 1x30 }
      - { series: 'holdfast_disk_full{holdfast_cluster="default",instance="good"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastDiskFull",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_requests_total{holdfast_cluster="default",instance="bad",code="OK"}', values: 0+900x30 }
      - { series: 'holdfast_requests_total{holdfast_cluster="default",instance="good",code="OK"}', values: 0+900x30 }
      - { series: 'holdfast_requests_total{holdfast_cluster="default",instance="bad",code="DEADLINE_EXCEEDED"}', values: 0+20x30 }
      - { series: 'holdfast_requests_total{holdfast_cluster="default",instance="good",code="DEADLINE_EXCEEDED"}', values: 0+2x30 }
      - { series: 'holdfast_requests_total{holdfast_cluster="default",instance="bad",code="NOT_LEADER"}', values: 0x30 }
      - { series: 'holdfast_requests_total{holdfast_cluster="default",instance="good",code="NOT_LEADER"}', values: 0+100x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastRequestsFail",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_certificate_expiry_seconds{holdfast_cluster="default",instance="bad"}', values: 2500000x30 }
      - { series: 'holdfast_certificate_expiry_seconds{holdfast_cluster="default",instance="good"}', values: 2700000x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastCertificateExpiresSoon",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_certificate_expiry_seconds{holdfast_cluster="default",instance="bad"}', values: 250000x30 }
      - { series: 'holdfast_certificate_expiry_seconds{holdfast_cluster="default",instance="good"}', values: 270000x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastCertificateExpires",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_requests_rejected_total{holdfast_cluster="default",instance="bad"}', values: 0+1x30 }
      - { series: 'holdfast_requests_rejected_total{holdfast_cluster="default",instance="good"}', values: 0x16 5x13 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastAccessDenied",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_wal_fsync_seconds_bucket{holdfast_cluster="default",instance="bad",le="0.0256"}', values: 0+50x30 }
      - { series: 'holdfast_wal_fsync_seconds_bucket{holdfast_cluster="default",instance="bad",le="0.1024"}', values: 0+99x30 }
      - { series: 'holdfast_wal_fsync_seconds_bucket{holdfast_cluster="default",instance="bad",le="+Inf"}', values: 0+99x30 }
      - { series: 'holdfast_wal_fsync_seconds_bucket{holdfast_cluster="default",instance="good",le="0.0256"}', values: 0+99x30 }
      - { series: 'holdfast_wal_fsync_seconds_bucket{holdfast_cluster="default",instance="good",le="+Inf"}', values: 0+99x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastSlowWalFsync",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_loop_iteration_seconds_bucket{holdfast_cluster="default",instance="bad",le="0.0512"}', values: 0+50x30 }
      - { series: 'holdfast_loop_iteration_seconds_bucket{holdfast_cluster="default",instance="bad",le="0.2048"}', values: 0+99x30 }
      - { series: 'holdfast_loop_iteration_seconds_bucket{holdfast_cluster="default",instance="bad",le="+Inf"}', values: 0+99x30 }
      - { series: 'holdfast_loop_iteration_seconds_bucket{holdfast_cluster="default",instance="good",le="0.0512"}', values: 0+99x30 }
      - { series: 'holdfast_loop_iteration_seconds_bucket{holdfast_cluster="default",instance="good",le="+Inf"}', values: 0+99x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastSlowMainLoop",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_event_loop_delay_seconds_bucket{holdfast_cluster="default",instance="bad",le="0.2048"}', values: 0+50x30 }
      - { series: 'holdfast_event_loop_delay_seconds_bucket{holdfast_cluster="default",instance="bad",le="0.4096"}', values: 0+99x30 }
      - { series: 'holdfast_event_loop_delay_seconds_bucket{holdfast_cluster="default",instance="bad",le="+Inf"}', values: 0+99x30 }
      - { series: 'holdfast_event_loop_delay_seconds_bucket{holdfast_cluster="default",instance="good",le="0.2048"}', values: 0+99x30 }
      - { series: 'holdfast_event_loop_delay_seconds_bucket{holdfast_cluster="default",instance="good",le="+Inf"}', values: 0+99x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastEventLoopDelayed",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'nodejs_gc_duration_seconds_bucket{holdfast_cluster="default",job="holdfast",instance="bad",kind="major",le="0.0512"}', values: 0+50x30 }
      - { series: 'nodejs_gc_duration_seconds_bucket{holdfast_cluster="default",job="holdfast",instance="bad",kind="major",le="0.2048"}', values: 0+99x30 }
      - { series: 'nodejs_gc_duration_seconds_bucket{holdfast_cluster="default",job="holdfast",instance="bad",kind="major",le="+Inf"}', values: 0+99x30 }
      - { series: 'nodejs_gc_duration_seconds_bucket{holdfast_cluster="default",job="billing",instance="foreign",kind="major",le="0.0512"}', values: 0+50x30 }
      - { series: 'nodejs_gc_duration_seconds_bucket{holdfast_cluster="default",job="billing",instance="foreign",kind="major",le="0.2048"}', values: 0+99x30 }
      - { series: 'nodejs_gc_duration_seconds_bucket{holdfast_cluster="default",job="billing",instance="foreign",kind="major",le="+Inf"}', values: 0+99x30 }
      - { series: 'nodejs_gc_duration_seconds_bucket{holdfast_cluster="default",job="holdfast",instance="good",kind="major",le="0.0512"}', values: 0+99x30 }
      - { series: 'nodejs_gc_duration_seconds_bucket{holdfast_cluster="default",job="holdfast",instance="good",kind="major",le="+Inf"}', values: 0+99x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastLongGcPauses",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'process_cpu_seconds_total{holdfast_cluster="default",job="holdfast",instance="bad"}', values: 0+58x30 }
      - { series: 'process_cpu_seconds_total{holdfast_cluster="default",job="billing",instance="foreign"}', values: 0+58x30 }
      - { series: 'process_cpu_seconds_total{holdfast_cluster="default",job="holdfast",instance="good"}', values: 0+40x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastHighCpu",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_clock_offset_seconds{holdfast_cluster="default",instance="bad"}', values: -2x30 }
      - { series: 'holdfast_clock_offset_seconds{holdfast_cluster="default",instance="good"}', values: 0.5x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastClockOffset",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_cluster_time_ahead_seconds{holdfast_cluster="default",job="bad"}', values: 86400-6x30 }
      - { series: 'holdfast_cluster_time_ahead_seconds{holdfast_cluster="default",job="good"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="HoldfastClusterTimeAhead",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{job="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_ready{holdfast_cluster="default",instance="bad",job="holdfast"}', values: 1x30 }
      - { series: 'holdfast_ready{holdfast_cluster="default",instance="good",job="holdfast"}', values: 1x30 }
      - { series: 'holdfast_ready{holdfast_cluster="default",instance="third",job="holdfast"}', values: 1x30 }
      - { series: 'holdfast_peer_connections{holdfast_cluster="default",instance="bad",job="holdfast",direction="out"}', values: 3x30 }
      - { series: 'holdfast_peer_connections{holdfast_cluster="default",instance="good",job="holdfast",direction="out"}', values: 6x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastPeersMissing",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_raft_uncommitted_entries_max{holdfast_cluster="default",instance="bad"}', values: 2000x30 }
      - { series: 'holdfast_raft_uncommitted_entries_max{holdfast_cluster="default",instance="good"}', values: 10x30 }
      - { series: 'holdfast_raft_uncommitted_entries{holdfast_cluster="default",instance="bad"}', values: 2000x30 }
      - { series: 'holdfast_raft_uncommitted_entries{holdfast_cluster="default",instance="good"}', values: 2000x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastEntriesUncommitted",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_raft_unapplied_entries_max{holdfast_cluster="default",instance="bad"}', values: 2000x30 }
      - { series: 'holdfast_raft_unapplied_entries_max{holdfast_cluster="default",instance="good"}', values: 10x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastEntriesUnapplied",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_write_buffer_bytes{holdfast_cluster="default",instance="bad"}', values: 60000000x30 }
      - { series: 'holdfast_write_buffer_bytes{holdfast_cluster="default",instance="good"}', values: 40000000x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastStateStoreSlow",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_transaction_conflicts_total{holdfast_cluster="default",instance="bad",reason="validation"}', values: 0+600x30 }
      - { series: 'holdfast_requests_total{holdfast_cluster="default",instance="bad",code="OK"}', values: 0+3000x30 }
      - { series: 'holdfast_transaction_conflicts_total{holdfast_cluster="default",instance="good",reason="validation"}', values: 0+600x30 }
      - { series: 'holdfast_requests_total{holdfast_cluster="default",instance="good",code="OK"}', values: 0+60000x30 }
      - { series: 'holdfast_transaction_conflicts_total{holdfast_cluster="default",instance="quiet",reason="validation"}', values: 0+6x30 }
      - { series: 'holdfast_requests_total{holdfast_cluster="default",instance="quiet",code="OK"}', values: 0+12x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastTransactionConflicts",alertstate="firing"})
        eval_time: 25m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_write_stall_seconds_total{holdfast_cluster="default",instance="bad"}', values: 0+30x30 }
      - { series: 'holdfast_write_stall_seconds_total{holdfast_cluster="default",instance="good"}', values: 0+3x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastWriteStalls",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_history_pinned_seconds{holdfast_cluster="default",instance="bad"}', values: 22000x30 }
      - { series: 'holdfast_history_pinned_seconds{holdfast_cluster="default",instance="good"}', values: 3600x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastHistoryPinned",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_oldest_lock_seconds{holdfast_cluster="default",instance="bad"}', values: 0+60x30 }
      - { series: 'holdfast_oldest_lock_seconds{holdfast_cluster="default",instance="good"}', values: 8x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastLockStuck",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_snapshots_total{holdfast_cluster="default",instance="bad",outcome="failed"}', values: 0+5x30 }
      - { series: 'holdfast_snapshots_total{holdfast_cluster="default",instance="good",outcome="failed"}', values: 0+1x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastSnapshotsFail",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_snapshots_in_progress{holdfast_cluster="default",instance="bad",direction="in"}', values: 1x30 }
      - { series: 'holdfast_snapshots_in_progress{holdfast_cluster="default",instance="good",direction="in"}', values: 1x30 }
      - { series: 'holdfast_snapshot_bytes_total{holdfast_cluster="default",instance="bad",direction="in"}', values: 9x30 }
      - { series: 'holdfast_snapshot_bytes_total{holdfast_cluster="default",instance="good",direction="in"}', values: 0+9x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastSnapshotStuck",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_client_connections{holdfast_cluster="default",instance="bad"}', values: 3500x30 }
      - { series: 'holdfast_client_connections{holdfast_cluster="default",instance="good"}', values: 3000x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastManyConnections",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_client_request_bytes{holdfast_cluster="default",instance="bad"}', values: 110000000x30 }
      - { series: 'holdfast_client_request_bytes{holdfast_cluster="default",instance="good"}', values: 90000000x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastRequestBacklog",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'up{holdfast_cluster="default",app="bad",job="app-hosts"}', values: 0x30 }
      - { series: 'up{holdfast_cluster="default",app="good",job="app-hosts"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastHostDown",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_store_up{holdfast_cluster="default",app="bad"}', values: 0x30 }
      - { series: 'holdfast_host_store_up{holdfast_cluster="default",app="good"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastHostCannotReadStore",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_calls_total{holdfast_cluster="default",app="bad",kind="hook",outcome="failed"}', values: 0+7x30 }
      - { series: 'holdfast_host_calls_total{holdfast_cluster="default",app="bad",kind="hook",outcome="ok"}', values: 0+100x30 }
      - { series: 'holdfast_host_calls_total{holdfast_cluster="default",app="bad",kind="hook",outcome="refused"}', values: 0+1000x30 }
      - { series: 'holdfast_host_calls_total{holdfast_cluster="default",app="bad",kind="view",outcome="ok"}', values: 0+1000x30 }
      - { series: 'holdfast_host_calls_total{holdfast_cluster="default",app="good",kind="hook",outcome="failed"}', values: 0+4x30 }
      - { series: 'holdfast_host_calls_total{holdfast_cluster="default",app="good",kind="hook",outcome="ok"}', values: 0+100x30 }
      - { series: 'holdfast_host_calls_total{holdfast_cluster="default",app="rejecting",kind="hook",outcome="failed"}', values: 0+4x30 }
      - { series: 'holdfast_host_calls_total{holdfast_cluster="default",app="rejecting",kind="hook",outcome="rejected"}', values: 0+100x30 }
      - { series: 'holdfast_host_calls_total{holdfast_cluster="default",app="rare",kind="run",outcome="failed"}', values: 0+0.5x30 }
      - { series: 'holdfast_host_calls_total{holdfast_cluster="default",app="retrying",kind="timer",outcome="failed"}', values: 0+7x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastOperationFailing",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_requests_total{holdfast_cluster="default",app="bad",code="OVERLOADED"}', values: 0+7x30 }
      - { series: 'holdfast_host_requests_total{holdfast_cluster="default",app="good",code="OVERLOADED"}', values: 0+4x30 }
      - { series: 'holdfast_host_requests_total{holdfast_cluster="default",app="bad",code="OK"}', values: 0+100x30 }
      - { series: 'holdfast_host_requests_total{holdfast_cluster="default",app="good",code="OK"}', values: 0+100x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastHostRequestsFailing",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_request_seconds_bucket{holdfast_cluster="default",app="bad",le="0.512"}', values: 0+90x30 }
      - { series: 'holdfast_host_request_seconds_bucket{holdfast_cluster="default",app="good",le="0.512"}', values: 0+100x30 }
      - { series: 'holdfast_host_request_seconds_bucket{holdfast_cluster="default",app="bad",le="2.048"}', values: 0+100x30 }
      - { series: 'holdfast_host_request_seconds_bucket{holdfast_cluster="default",app="good",le="2.048"}', values: 0+100x30 }
      - { series: 'holdfast_host_request_seconds_bucket{holdfast_cluster="default",app="bad",le="+Inf"}', values: 0+100x30 }
      - { series: 'holdfast_host_request_seconds_bucket{holdfast_cluster="default",app="good",le="+Inf"}', values: 0+100x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastHostRequestsSlow",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_task_seconds_sum{holdfast_cluster="default",app="bad"}', values: 0+10x59 600+31x30 }
      - { series: 'holdfast_host_task_seconds_count{holdfast_cluster="default",app="bad"}', values: 0+10x90 }
      - { series: 'holdfast_host_task_seconds_sum{holdfast_cluster="default",app="good"}', values: 0+10x59 600+29x30 }
      - { series: 'holdfast_host_task_seconds_count{holdfast_cluster="default",app="good"}', values: 0+10x90 }
      - { series: 'holdfast_host_task_seconds_sum{holdfast_cluster="default",app="still-quick"}', values: 0+1x59 60+9x30 }
      - { series: 'holdfast_host_task_seconds_count{holdfast_cluster="default",app="still-quick"}', values: 0+10x90 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastTasksSlow",alertstate="firing"})
        eval_time: 80m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_tasks_queued{holdfast_cluster="default",app="bad"}', values: 1001x30 }
      - { series: 'holdfast_host_tasks_queued{holdfast_cluster="default",app="good"}', values: 1000x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastTaskBacklog",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_outbox_bytes{holdfast_cluster="default",app="bad"}', values: 1000001x30 }
      - { series: 'holdfast_host_outbox_bytes{holdfast_cluster="default",app="good"}', values: 1000000x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastMessageBacklog",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_overload_wait_seconds{holdfast_cluster="default",app="bad"}', values: 1x30 }
      - { series: 'holdfast_host_overload_wait_seconds{holdfast_cluster="default",app="good"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastAppOverloaded",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_failing_timers{holdfast_cluster="default",app="bad"}', values: 1x30 }
      - { series: 'holdfast_host_failing_timers{holdfast_cluster="default",app="good"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastTimersFailing",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_suspended_entities{holdfast_cluster="default",app="bad"}', values: 1x30 }
      - { series: 'holdfast_host_suspended_entities{holdfast_cluster="default",app="good"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastEntitiesSuspended",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_large_entities{holdfast_cluster="default",app="bad"}', values: 1x30 }
      - { series: 'holdfast_host_large_entities{holdfast_cluster="default",app="good"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastEntitiesNearLimit",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_dead_letters{holdfast_cluster="default",app="bad"}', values: 1x30 }
      - { series: 'holdfast_host_dead_letters{holdfast_cluster="default",app="good"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastDeadLetters",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_runs_stuck{holdfast_cluster="default",app="bad"}', values: 1x30 }
      - { series: 'holdfast_host_runs_stuck{holdfast_cluster="default",app="good"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastRunsStuck",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_runs_diverged{holdfast_cluster="default",app="bad"}', values: 1x30 }
      - { series: 'holdfast_host_runs_diverged{holdfast_cluster="default",app="good"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastRunsDiverged",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_runs_on_old_version{holdfast_cluster="default",app="bad"}', values: 1x30 }
      - { series: 'holdfast_host_runs_on_old_version{holdfast_cluster="default",app="good"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastRunsOnOldVersion",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_runs_on_old_patch{holdfast_cluster="default",app="bad"}', values: 1x30 }
      - { series: 'holdfast_host_runs_on_old_patch{holdfast_cluster="default",app="good"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastRunsOnOldPatch",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_consumer_lag_commits{holdfast_cluster="default",app="bad"}', values: 10001x30 }
      - { series: 'holdfast_host_consumer_lag_commits{holdfast_cluster="default",app="good"}', values: 10000x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastConsumerLag",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_consumer_dead_letters{holdfast_cluster="default",app="bad"}', values: 1x30 }
      - { series: 'holdfast_host_consumer_dead_letters{holdfast_cluster="default",app="good"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastConsumerDeadLetters",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_host_consumer_missed_commits{holdfast_cluster="default",app="bad"}', values: 1x30 }
      - { series: 'holdfast_host_consumer_missed_commits{holdfast_cluster="default",app="good"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastConsumerMissedCommits",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'up{holdfast_cluster="default",instance="bad",job="app-runners"}', values: 0x30 }
      - { series: 'up{holdfast_cluster="default",instance="good",job="app-runners"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastRunnerDown",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'up{holdfast_cluster="default",job="app-runners-bad"}', values: 1x5 stale }
      - { series: 'up{holdfast_cluster="default",job="app-runners-good"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="HoldfastNoRunner",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{job="app-runners-bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_runner_hosts{holdfast_cluster="default",app="bad"}', values: 1x5 stale }
      - { series: 'holdfast_runner_hosts{holdfast_cluster="default",app="good"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastAppWithoutRunner",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_runner_host_crashes_total{holdfast_cluster="default",app="bad"}', values: 0+0.5x30 }
      - { series: 'holdfast_runner_host_crashes_total{holdfast_cluster="default",app="good"}', values: 0x10 2x20 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastAppCrashLooping",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_runner_connections_total{holdfast_cluster="default",app="bad",outcome="failed"}', values: 0+7x30 }
      - { series: 'holdfast_runner_connections_total{holdfast_cluster="default",app="bad",outcome="ok"}', values: 0+100x30 }
      - { series: 'holdfast_runner_connections_total{holdfast_cluster="default",app="good",outcome="failed"}', values: 0+4x30 }
      - { series: 'holdfast_runner_connections_total{holdfast_cluster="default",app="good",outcome="ok"}', values: 0+100x30 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastVisitorsWithoutHost",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_runner_unplaced_hosts{holdfast_cluster="default",app="bad"}', values: 1x30 }
      - { series: 'holdfast_runner_unplaced_hosts{holdfast_cluster="default",app="good"}', values: 0x15 1x15 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastAppLacksMemory",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_runner_paused{holdfast_cluster="default",app="bad"}', values: 1x30 }
      - { series: 'holdfast_runner_paused{holdfast_cluster="default",app="good"}', values: 0x10 1x20 }
    promql_expr_test:
      - expr: count by (app) (ALERTS{alertname="HoldfastAppPaused",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{app="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{holdfast_cluster="default",instance="bad",job="app-runners"}', values: 0+60x30 }
      - { series: 'process_start_time_seconds{holdfast_cluster="default",instance="good",job="app-runners"}', values: 0x10 600x20 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastProcessRestarting",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'up{holdfast_cluster="default",instance="bad",job="backup-follow"}', values: 0x30 }
      - { series: 'up{holdfast_cluster="default",instance="good",job="backup-follow"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastBackupFollowDown",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_backup_lag_seconds{holdfast_cluster="default",instance="bad"}', values: 0+60x30 }
      - { series: 'holdfast_backup_lag_seconds{holdfast_cluster="default",instance="good"}', values: 10x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastBackupLagging",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'holdfast_backup_gap_age_seconds{holdfast_cluster="default",instance="bad"}', values: 0+60x30 }
      - { series: 'holdfast_backup_gap_age_seconds{holdfast_cluster="default",instance="good"}', values: 4000x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastBackupGap",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
