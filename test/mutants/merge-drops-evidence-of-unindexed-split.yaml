breaks: a tombstone stays while the index may lack a range that it split off
standsFor: a range that cannot get its voter back without a quorum
killedBy:
  test: test/store/replicas/dropped-tombstones
  title: the tombstone of an absorbed range stays while a range that it split off after a merge is not indexed
edits:
  - file: src/store/replicas/background/merges/tombstone-collector.ts
    text: |-
      lastGapStart < span.start
    replacement: |-
      lastGapStart !== span.start
