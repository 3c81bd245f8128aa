breaks: a commit keeps the sequence number that its locks name
standsFor: a commit whose other parts are rolled back
edits:
  - file: src/client/transactions/commit-coordinator.ts
    text: |-
      const prepared = await this.#prepare(others, { id, anchor })
    replacement: |-
      const prepared = await this.#prepare(others, { id, anchor })
            calls.resetSequence(commit.call)
