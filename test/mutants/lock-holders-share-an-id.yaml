breaks: each attempt to lock has its own holder id
standsFor: a paused holder that writes under the lock of its successor
killedBy:
  test: test/sim/client/locks
  title: that was lost cannot write, renew, or release its successor
edits:
  - file: src/client/locks/claim.ts
    text: |-
      const holder = randomId(core)
    replacement: |-
      const holder = ''
