breaks: a condition conflicts with write locks
standsFor: a check that passes on a value that a commit has replaced
killedBy:
  test: test/store/replicas/transactions
  title: apply does not judge the condition absent on a locked key
edits:
  - file: src/store/kv/transactions/footprint.ts
    text: |-
      return anyOverlap(a.writes, b.writes) || anyOverlap(a.writes, b.reads) || anyOverlap(a.reads, b.writes)
    replacement: |-
      return anyOverlap(a.writes, b.writes) || anyOverlap(a.writes, b.reads) || (a.writes.length === 0 && anyOverlap(a.reads, b.writes))
