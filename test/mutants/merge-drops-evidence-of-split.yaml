breaks: a tombstone stays while it proves a skipped split
standsFor: a range that cannot get its voter back without a quorum
killedBy:
  test: test/store/replicas/dropped-tombstones
  title: the tombstone of an absorbed range stays until the voter of the range that it had split off exists
edits:
  - file: src/store/replicas/background/merges/tombstone-collector.ts
    text: |-
      !isNeeded(range))
    replacement: |-
      !isNeeded(range) || range > 0)
