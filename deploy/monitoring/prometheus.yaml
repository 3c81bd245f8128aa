# Merge this into your Prometheus configuration. See docs/guides/monitoring.md.
# The alerts and dashboards read only series with the label holdfast_cluster. Each cluster needs its own name in it, and its own jobs.
rule_files: [alerts.yaml]

scrape_configs:
  # The nodes. The alerts expect a job name that starts with "holdfast".
  - job_name: holdfast
    scrape_interval: 15s
    scheme: https
    relabel_configs: [{ target_label: holdfast_cluster, replacement: "default" }]
    # The certificate of a user with the `monitor` permission.
    tls_config:
      ca_file: user-prometheus/ca.crt
      cert_file: user-prometheus/tls.crt
      key_file: user-prometheus/tls.key
    # Use the names in the nodes' certificates. With static targets, a deleted pod is reported as down instead of disappearing.
    static_configs:
      - targets:
          - holdfast-0.holdfast.holdfast.svc:7600
          - holdfast-1.holdfast.holdfast.svc:7600
          - holdfast-2.holdfast.holdfast.svc:7600
  # The hosts of your apps. The alerts expect a job name that starts with "app-hosts".
  - job_name: app-hosts
    scrape_interval: 15s
    scheme: https
    relabel_configs: [{ target_label: holdfast_cluster, replacement: "default" }]
    tls_config:
      ca_file: user-prometheus/ca.crt
      cert_file: user-prometheus/tls.crt
      key_file: user-prometheus/tls.key
    # List the `metrics` address of every host, such as shop-0.shop.svc:7901, with a name that is in its certificate.
    static_configs:
      - targets: []
  # The alerts expect a job name that starts with "app-runners". Outside Kubernetes, list the runners in static_configs.
  - job_name: app-runners
    scrape_interval: 15s
    scheme: https
    relabel_configs: [{ target_label: holdfast_cluster, replacement: "default" }]
    tls_config:
      ca_file: user-prometheus/ca.crt
      cert_file: user-prometheus/tls.crt
      key_file: user-prometheus/tls.key
    dns_sd_configs:
      - names: [_metrics._tcp.holdfast-runner.holdfast.svc.cluster.local]
  # The alerts expect a job name that starts with "backup-follow". Remove the job if you take only snapshots.
  - job_name: backup-follow
    scrape_interval: 15s
    scheme: https
    relabel_configs: [{ target_label: holdfast_cluster, replacement: "default" }]
    tls_config:
      ca_file: user-prometheus/ca.crt
      cert_file: user-prometheus/tls.crt
      key_file: user-prometheus/tls.key
    static_configs:
      - targets: [holdfast-backup-follow.holdfast.svc:7950]
