breaks: a merged range adopts the higher GC threshold
standsFor: a read at an old version that misses the rows of the absorbed range
killedBy:
  test: test/store/kv/merge.model
  title: keeps its invariants, even where a lagging replica comes to overlap a newer one
edits:
  - file: src/store/kv/merge.ts
    text: |-
      gcThreshold: maxVersion(range.gcThreshold, right.gcThreshold),
    replacement: |-
      gcThreshold: range.gcThreshold,
