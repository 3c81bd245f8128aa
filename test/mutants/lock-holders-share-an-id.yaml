breaks: each attempt to lock has its own holder id
standsFor: a paused holder that writes under the lock of its successor
edits:
  - file: src/client/locks/claim.ts
    text: |-
      const holder = randomId(core)
    replacement: |-
      const holder = ''
