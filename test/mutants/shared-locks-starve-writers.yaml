breaks: conflicting requests wait first in, first out
standsFor: a writer that never passes a stream of readers
killedBy:
  test: test/sim/transactions/protocol
  title: shares read locks, but not with a prepare behind a waiting writer
edits:
  - file: src/store/replicas/requests/transactions/lock-queue.ts
    text: |-
      return earlier.at === null && compareTurns(earlier, waiter) <= 0
    replacement: |-
      return earlier.kind !== 'write' && earlier.at === null && compareTurns(earlier, waiter) <= 0
