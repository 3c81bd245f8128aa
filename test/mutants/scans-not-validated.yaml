breaks: a commit checks every span that was scanned
standsFor: phantoms
edits:
  - file: src/client/transactions/read-set.ts
    text: |-
      return [...onKeys, ...this.#scanConditions]
    replacement: |-
      return [...onKeys, ...this.#scanConditions.slice(1)]
