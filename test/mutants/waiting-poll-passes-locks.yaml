breaks: a waiting poll advances only to the resolved version
standsFor: an idle watcher that skips a commit
killedBy:
  test: test/sim/transactions/protocol
  title: stops at a lock, and gets a late commit in version order from memory
edits:
  - file: src/store/replicas/requests/changes/watches.ts
    text: |-
      const resolved = machine.resolvedVersion()
    replacement: |-
      const resolved = replica.clock
