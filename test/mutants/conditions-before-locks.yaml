breaks: apply checks locks before conditions
standsFor: a replay that remembers another outcome
killedBy:
  test: test/store/replicas/transactions
  title: apply does not judge the condition version on a locked key
edits:
  - file: src/store/kv/transactions/two-phase.ts
    text: |-
      if (transactions.locks.size > 0 && transactions.findConflict(footprintOf(command))) return { kind: 'locked' }
    replacement: |-
      if (transactions.locks.size > 0 && transactions.findConflict(footprintOf(command))) {
          const early = applyWrite({ ...command, writes: [] }, descriptor, batch)
          return early.kind === 'conditionFailed' ? early : { kind: 'locked' }
        }
