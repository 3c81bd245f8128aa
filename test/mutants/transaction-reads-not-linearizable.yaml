breaks: a transaction reads the latest state, and not just a consistent one
standsFor: a read-only transaction that is serializable, but not strictly
edits:
  - file: src/client/transactions/read-set.ts
    text: |-
      orderedAfter,
    replacement: |-
      weak: isReserving ? undefined : { kind: 'follower' },
            orderedAfter,
