breaks: a commit keeps the sequence number that its locks name
standsFor: a commit whose other parts are rolled back
killedBy:
  test: test/client/routing
  title: a batch over several ranges commits in the range of its first key, after the other has prepared
edits:
  - file: src/client/transactions/commit-coordinator.ts
    text: |-
      const prepared = await this.#prepare(others, { id, anchor })
    replacement: |-
      const prepared = await this.#prepare(others, { id, anchor })
            calls.resetSequence(commit.call)
