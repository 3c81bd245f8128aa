breaks: a read at a fixed version waits for older locks
standsFor: a backup with half of a transaction
killedBy:
  test: test/sim/transactions/protocol
  title: makes reads of a prepared key wait, and writes it at the version of the commit
edits:
  - file: src/store/replicas/requests/transactions/lock-queue.ts
    text: |-
      if (lock !== undefined && (at === null || lock.version < at)) return { kind: 'lock', lock }
    replacement: |-
      if (lock !== undefined && (at === null)) return { kind: 'lock', lock }
