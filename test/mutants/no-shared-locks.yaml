breaks: a prepare locks what it has read
standsFor: write skew
edits:
  - file: src/store/kv/transactions/footprint.ts
    text: |-
      return anyOverlap(a.writes, b.writes) || anyOverlap(a.writes, b.reads) || anyOverlap(a.reads, b.writes)
    replacement: |-
      return anyOverlap(a.writes, b.writes) || false || anyOverlap(a.reads, b.writes)
