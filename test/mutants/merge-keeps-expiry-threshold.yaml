breaks: a merged range rejects the retries of requests that the absorbed range may have executed
standsFor: a write that is applied twice across a merge
edits:
  - file: src/store/kv/merge.ts
    text: |-
      expiryThreshold: maxVersion(range.expiryThreshold, right.expiryThreshold),
    replacement: |-
      expiryThreshold: range.expiryThreshold,
