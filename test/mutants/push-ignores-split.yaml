breaks: only the range that holds the anchor answers a push
standsFor: an abort of a transaction whose commit record has moved
killedBy:
  test: test/sim/transactions/protocol
  title: moves a commit record with its anchor, and refuses a push that the split has overtaken
edits:
  - file: src/store/kv/transactions/two-phase.ts
    text: |2
        if (generation !== descriptor.generation) return { kind: 'rangeMoved' }
    replacement: ''
