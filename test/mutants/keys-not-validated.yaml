breaks: a commit checks every key that was read
standsFor: lost updates
killedBy:
  test: test/sim/client/write-fences
  title: a reserving commit follows an open write that was called before its transaction
edits:
  - file: src/client/transactions/read-set.ts
    text: |-
      return [...onKeys, ...joinEmptySpans(this.#scanConditions)]
    replacement: |-
      return [...onKeys.slice(1), ...joinEmptySpans(this.#scanConditions)]
