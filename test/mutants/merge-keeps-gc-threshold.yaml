breaks: a merged range adopts the higher GC threshold
standsFor: a read at an old version that misses the rows of the absorbed range
edits:
  - file: src/store/kv/merge.ts
    text: |-
      gcThreshold: maxVersion(range.gcThreshold, right.gcThreshold),
    replacement: |-
      gcThreshold: range.gcThreshold,
