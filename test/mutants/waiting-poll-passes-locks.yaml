breaks: a waiting poll advances only to the resolved version
standsFor: an idle watcher that skips a commit
simulation: transactions
edits:
  - file: src/store/replicas/requests/changes/watches.ts
    text: |-
      const resolved = machine.resolvedVersion()
    replacement: |-
      const resolved = replica.clock
