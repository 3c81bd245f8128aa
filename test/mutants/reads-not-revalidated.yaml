breaks: a transaction repeats its earlier reads when it meets newer data
standsFor: a callback that sees half of a transfer
killedBy:
  test: test/sim/client/transactions
  title: notices a commit below the clock of a range that it has already read
edits:
  - file: src/client/transactions/read-set.ts
    text: |-
      await this.revalidate(fresh.length === 1 ? this.#observations : [...this.#observations, ...fresh])
    replacement: |-
      await this.revalidate(fresh.length === 1 ? [] : [...this.#observations, ...fresh])
