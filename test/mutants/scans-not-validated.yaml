breaks: a commit checks every span that was scanned
standsFor: phantoms
killedBy:
  test: test/sim/client/long-transactions
  title: commits with a scan and a callback of 2000 ms, and so do the writers
edits:
  - file: src/client/transactions/read-set.ts
    text: |-
      return [...onKeys, ...joinEmptySpans(this.#scanConditions)]
    replacement: |-
      return [...onKeys, ...joinEmptySpans(this.#scanConditions).slice(1)]
