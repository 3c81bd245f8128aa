breaks: a restart or snapshot restores shared locks too
standsFor: write skew after a failover
killedBy:
  test: test/sim/transactions/protocol
  title: keeps a read lock through a restart
edits:
  - file: src/store/replicas/node/state/restore-machines.ts
    text: |-
      if (part !== null) transactions.add(part, slice.to)
    replacement: |-
      if (part !== null) transactions.add(part.kind === 'prepared' ? { ...part, reads: [] } : part, slice.to)
