breaks: a transaction reads the latest state, and not just a consistent one
standsFor: a read-only transaction that is serializable, but not strictly
killedBy:
  test: test/sim/client/transactions
  title: takes one Raft entry in one range, and none if it only reads
edits:
  - file: src/client/transactions/read-set.ts
    text: |-
      orderedAfter,
    replacement: |-
      weak: isReserving ? undefined : { kind: 'follower' },
            orderedAfter,
