breaks: a read at a fixed version waits for older locks
standsFor: a backup with half of a transaction
edits:
  - file: src/store/replicas/requests/transactions/lock-queue.ts
    text: |-
      if (lock !== undefined && (at === null || lock.version < at)) return { kind: 'lock', lock }
    replacement: |-
      if (lock !== undefined && (at === null)) return { kind: 'lock', lock }
