breaks: a commit names all keys that it has prepared
standsFor: a committed part that is rolled back after a split
killedBy:
  test: test/sim/client/transactions
  title: is complete although a range splits between its prepared keys
edits:
  - file: src/client/transactions/commit-coordinator.ts
    text: |-
      return { start: spans[0]!.start, end: spans.at(-1)!.end }
    replacement: |-
      return { start: spans[0]!.start, end: spans[0]!.end }
