breaks: several replies of one round are repeated too
standsFor: a getMany across ranges that sees half of a transfer
killedBy:
  test: test/sim/client/transactions
  title: notices a batch that commits between the replies to one read of two ranges
edits:
  - file: src/client/transactions/read-set.ts
    text: |-
      await this.revalidate(fresh.length === 1 ? this.#observations : [...this.#observations, ...fresh])
    replacement: |-
      await this.revalidate(fresh.length > 0 ? this.#observations : [...this.#observations, ...fresh])
