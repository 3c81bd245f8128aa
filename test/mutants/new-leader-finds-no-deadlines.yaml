breaks: a new leader scans for expiring keys
standsFor: keys that never expire after a failover
edits:
  - file: src/store/replicas/requests/ttl/expirer.ts
    text: |-
      unscanned: expiring,
    replacement: |-
      unscanned: null,
