breaks: a transaction keeps its priority across attempts
standsFor: a transaction that always is the youngest
killedBy:
  test: test/sim/client/transactions
  title: keeps its priority when it is retried
edits:
  - file: src/client/transactions/runner.ts
    text: |-
      const outcome = await this.#attempt({ ...priority, attempt })
    replacement: |-
      const outcome = await this.#attempt({ ...priority, since: core.seen, attempt })
