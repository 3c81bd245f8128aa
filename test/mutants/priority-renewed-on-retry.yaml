breaks: a transaction keeps its priority across attempts
standsFor: a transaction that always is the youngest
edits:
  - file: src/client/transactions/runner.ts
    text: |-
      const outcome = await this.#attempt({ ...priority, attempt })
    replacement: |-
      const outcome = await this.#attempt({ ...priority, since: core.seen, attempt })
