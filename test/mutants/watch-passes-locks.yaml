breaks: a page of changes ends at the resolved version
standsFor: a watcher that skips a commit
simulation: transactions
edits:
  - file: src/store/replicas/requests/changes/watches.ts
    text: |-
      const resolved = replica.machine.resolvedVersion(poll.request)
    replacement: |-
      const resolved = replica.clock
