breaks: apply rejects a write to a locked key
standsFor: a put that a later resolve overwrites
killedBy:
  test: test/store/replicas/transactions
  title: apply does not judge the condition version on a locked key
edits:
  - file: src/store/kv/transactions/two-phase.ts
    text: |-
      if (transactions.locks.size > 0 && transactions.findConflict(footprintOf(command))) return { kind: 'locked' }
    replacement: |-
      if (transactions.locks.size > 0 && transaction !== undefined && transactions.findConflict(footprintOf(command))) return { kind: 'locked' }
