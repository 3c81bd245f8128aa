breaks: erasing other runs after a restore changes no idempotency key
standsFor: a redelivered webhook that charges again
killedBy:
  test: test/app/runtime/workflows/restored-keys/table
  title: a run in a shard in which 40 other runs have expired since
edits:
  - file: src/app/runtime/owner/erasure/erased-ids.ts
    text: |-
      restoredAtMs + FROZEN_MS
    replacement: |-
      restoredAtMs - FROZEN_MS
