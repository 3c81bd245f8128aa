breaks: a transaction is retried if two of its parts meet in a merged range
standsFor: a commit that fails as invalid because the client's routes predate a merge
killedBy:
  test: test/sim/ranges/merges
  title: commits a batch with two participants in the merged range
edits:
  - file: src/store/kv/transactions/two-phase.ts
    text: |-
      return { kind: 'partsMerged', version }
    replacement: |-
      return { kind: 'invalid', reason: 'two parts' }
