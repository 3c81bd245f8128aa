breaks: only the range that holds the anchor answers a push
standsFor: an abort of a transaction whose commit record has moved
edits:
  - file: src/store/kv/transactions/two-phase.ts
    text: |2
        if (generation !== descriptor.generation) return { kind: 'rangeMoved' }
    replacement: ''
