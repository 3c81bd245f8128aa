breaks: apply rejects a write to a locked key
standsFor: a put that a later resolve overwrites
edits:
  - file: src/store/kv/transactions/two-phase.ts
    text: |-
      if (transactions.locks.size > 0 && transactions.findConflict(footprintOf(command))) return { kind: 'locked' }
    replacement: |-
      if (transactions.locks.size > 0 && transaction !== undefined && transactions.findConflict(footprintOf(command))) return { kind: 'locked' }
