breaks: a condition conflicts with write locks
standsFor: a check that passes on a value that a commit has replaced
edits:
  - file: src/store/kv/transactions/footprint.ts
    text: |-
      return anyOverlap(a.writes, b.writes) || anyOverlap(a.writes, b.reads) || anyOverlap(a.reads, b.writes)
    replacement: |-
      return anyOverlap(a.writes, b.writes) || anyOverlap(a.writes, b.reads) || (a.writes.length === 0 && anyOverlap(a.reads, b.writes))
