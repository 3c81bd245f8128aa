breaks: a repair adopts no GC threshold above an open transaction
standsFor: locks that a repaired replica cannot rebuild
killedBy:
  test: test/store/replicas/transactions
  title: whether a replica with a lock at 10 is repaired from one with the GC threshold 11 is false
edits:
  - file: src/store/replicas/background/repair/state-repair.ts
    text: |-
      gcThreshold <= (kind === 'records' ? capAtOldest(replica.clock, replica.machine.bookkeeping.open) : after.version)
    replacement: |-
      gcThreshold <= (kind === 'records' ? replica.clock : after.version)
