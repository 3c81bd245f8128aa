breaks: a recovered range searches for its expiring keys
standsFor: locks that never expire after a loss of quorum
simulation: ttl
edits:
  - file: src/store/replicas/background/recovery/force-quorum.ts
    text: |-
      const expiring = source === null || replacement.range === META_RANGE ? null : replacement.span
    replacement: |-
      const expiring = source === null || replacement.range === META_RANGE ? null : null
