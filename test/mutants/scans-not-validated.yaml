breaks: a commit checks every span that was scanned
standsFor: phantoms
edits:
  - file: src/client/transactions/read-set.ts
    text: |-
      return [...onKeys, ...joinEmptySpans(this.#scanConditions)]
    replacement: |-
      return [...onKeys, ...joinEmptySpans(this.#scanConditions).slice(1)]
