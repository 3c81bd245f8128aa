breaks: a new leader scans for expiring keys
standsFor: keys that never expire after a failover
killedBy:
  test: test/sim/client/ttl
  title: expires after a split and a restart, even if the deadlines do not fit in memory
edits:
  - file: src/store/replicas/requests/ttl/expirer.ts
    text: |-
      unscanned: expiring,
    replacement: |-
      unscanned: null,
