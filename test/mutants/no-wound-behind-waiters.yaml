breaks: a transaction wounds a younger one that it waits for indirectly
standsFor: a deadlock that lasts until a lock is old
killedBy:
  test: test/sim/transactions/protocol
  title: aborts a younger transaction for an older one that waits behind another request
edits:
  - file: src/store/replicas/requests/transactions/lock-queue.ts
    text: |-
      return 'lock' in blocker ? blocker.lock : null
    replacement: |-
      return blocker.kind === 'lock' ? blocker.lock : null
