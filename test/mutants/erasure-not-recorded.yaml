breaks: a partial restore does not bring back an erased state unasked
standsFor: a user who returns after an erasure
killedBy:
  test: test/app/runtime/entities/restore
  title: comes back only with includeErased after ["change","erase"]
edits:
  - file: src/app/runtime/owner/erasure/history.ts
    text: |-
      historyErasedAt = shard.nowMs()
    replacement: |-
      historyErasedAt = 0
