breaks: a transaction's view advances only after a revalidation
standsFor: a read of an old key that hides a change to another
killedBy:
  test: test/sim/client/transactions
  title: notices a batch although it has read an unchanged key of the same range since
edits:
  - file: src/client/transactions/read-set.ts
    text: |-
      return pages
    replacement: |-
      for (const { range, resolved } of fresh) this.#resolvedByRange.set(range, resolved)
          return pages
