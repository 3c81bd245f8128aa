breaks: a prepare locks the spans that it has scanned
standsFor: a phantom between prepare and commit
killedBy:
  test: test/sim/transactions/protocol
  title: shares read locks, but not with a prepare behind a waiting writer
edits:
  - file: src/store/kv/transactions/two-phase.ts
    text: |-
      ...conditions.filter(({ kind, key }) => kind === 'span' || !written.has(key)).map(spanOfCondition),
    replacement: |-
      ...conditions.filter(({ kind, key }) => kind !== 'span' && !written.has(key)).map(spanOfCondition),
