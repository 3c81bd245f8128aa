breaks: a recovered range searches for its expiring keys
standsFor: locks that never expire after a loss of quorum
killedBy:
  test: test/sim/client/ttl
  title: expires after a recovery from a lost majority
edits:
  - file: src/store/replicas/background/recovery/force-quorum.ts
    text: |-
      const expiring = source === null || replacement.range === META_RANGE ? null : replacement.span
    replacement: |-
      const expiring = source === null || replacement.range === META_RANGE ? null : null
