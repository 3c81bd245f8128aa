breaks: a restart or snapshot restores shared locks too
standsFor: write skew after a failover
edits:
  - file: src/store/replicas/node/state/restore-machines.ts
    text: |-
      if (part !== null) transactions.add(part, slice.to)
    replacement: |-
      if (part !== null) transactions.add(part.kind === 'prepared' ? { ...part, reads: [] } : part, slice.to)
