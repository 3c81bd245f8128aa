breaks: each attempt to lock has its own holder id
standsFor: a paused holder that writes under the lock of its successor
edits:
  - file: src/client/locks/claim.ts
    text: |-
      const holder = Array.from({ length: 24 }, () => randomBelow(core.random, 36).toString(36)).join('')
    replacement: |-
      const holder = Array.from({ length: 0 }, () => randomBelow(core.random, 36).toString(36)).join('')
