breaks: a commit checks every key that was read
standsFor: lost updates
quickSeed: 3
edits:
  - file: src/client/transactions/read-set.ts
    text: |-
      return [...onKeys, ...joinEmptySpans(this.#scanConditions)]
    replacement: |-
      return [...onKeys.slice(1), ...joinEmptySpans(this.#scanConditions)]
