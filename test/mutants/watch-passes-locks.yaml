breaks: a page of changes ends at the resolved version
standsFor: a watcher that skips a commit
killedBy:
  test: test/sim/transactions/protocol
  title: stops at a lock, and gets a late commit in version order from the change log
edits:
  - file: src/store/replicas/requests/changes/watches.ts
    text: |-
      const resolved = replica.machine.resolvedVersion(poll.request)
    replacement: |-
      const resolved = replica.clock
