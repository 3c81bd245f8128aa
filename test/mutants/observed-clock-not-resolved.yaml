breaks: a transaction trusts a range only up to its oldest lock
standsFor: a late resolve that is mistaken for old data
killedBy:
  test: test/sim/client/transactions
  title: notices a commit below the clock of a range that it has already read
edits:
  - file: src/client/transactions/read-set.ts
    text: |-
      for (const { range, resolved } of fresh) this.#resolvedByRange.set(range, resolved)
    replacement: |-
      for (const { range, version: resolved } of fresh) this.#resolvedByRange.set(range, resolved)
