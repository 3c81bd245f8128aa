breaks: apply refuses a commit at or above its version bound
standsFor: a row that is missing from a new index
killedBy:
  test: test/sim/transactions/protocol
  title: unlocks at once if the commit fails its validation or comes too late
edits:
  - file: src/store/kv/transactions/two-phase.ts
    text: |2
        if (before !== null && version >= before) return { kind: 'tooLate', version }
    replacement: ''
