breaks: a client without a place in the queue of a lock requires it to be empty
standsFor: a waiter that a busy process starves
simulation: ttl
edits:
  - file: src/client/locks/contender.ts
    text: |-
      return { ahead: { start, end: row ?? end }, row }
    replacement: |-
      return row === null ? null : { ahead: { start, end: row ?? end }, row }
