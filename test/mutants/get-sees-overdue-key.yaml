breaks: a linearizable get waits for the delete of an overdue key
standsFor: an expired login that is still accepted
killedBy:
  test: test/sim/client/overdue-reads
  title: for get
edits:
  - file: src/store/replicas/requests/reads/read-executor.ts
    text: |-
      row !== null && isOverdue(row, nowMs))
    replacement: |-
      row !== null && isOverdue(row, 0))
