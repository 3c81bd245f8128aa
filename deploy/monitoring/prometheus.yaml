# To merge into your own configuration. See docs/guides/deploy.md.
rule_files: [alerts.yaml]

scrape_configs:
  # The alerts expect a job for each cluster, whose name begins with holdfast.
  - job_name: holdfast
    scrape_interval: 15s
    scheme: https
    # The folder of a user with the right `monitor`.
    tls_config:
      ca_file: user-prometheus/ca.crt
      cert_file: user-prometheus/tls.crt
      key_file: user-prometheus/tls.key
    # By the names in the nodes' certificates. Unlike a discovered one, a listed node is missed when its pod is gone.
    static_configs:
      - targets:
          - holdfast-0.holdfast.holdfast.svc:7600
          - holdfast-1.holdfast.holdfast.svc:7600
          - holdfast-2.holdfast.holdfast.svc:7600
