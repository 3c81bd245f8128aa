breaks: a client without a place in the queue of a lock requires it to be empty
standsFor: a waiter that a busy process starves
killedBy:
  test: test/sim/client/fair-locks
  title: are not overtaken by tryLock or a newcomer, and one that was paused too long goes to the back
edits:
  - file: src/client/locks/contender.ts
    text: |-
      return { ahead: { start, end: row ?? end }, row }
    replacement: |-
      return row === null ? null : { ahead: { start, end: row ?? end }, row }
