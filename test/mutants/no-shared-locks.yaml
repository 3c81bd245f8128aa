breaks: a prepare locks what it has read
standsFor: write skew
killedBy:
  test: test/sim/transactions/protocol
  title: shares read locks, but not with a prepare behind a waiting writer
edits:
  - file: src/store/kv/transactions/footprint.ts
    text: |-
      return anyOverlap(a.writes, b.writes) || anyOverlap(a.writes, b.reads) || anyOverlap(a.reads, b.writes)
    replacement: |-
      return anyOverlap(a.writes, b.writes) || false || anyOverlap(a.reads, b.writes)
