breaks: a merged range rejects the retries of requests that the absorbed range may have executed
standsFor: a write that is applied twice across a merge
killedBy:
  test: test/store/kv/merge.model
  title: keeps its invariants, even where a lagging replica comes to overlap a newer one
edits:
  - file: src/store/kv/merge.ts
    text: |-
      expiryThreshold: maxVersion(range.expiryThreshold, right.expiryThreshold),
    replacement: |-
      expiryThreshold: range.expiryThreshold,
