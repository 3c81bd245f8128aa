breaks: the commit is sent only if all prepares have succeeded
standsFor: half of a transaction
edits:
  - file: src/client/transactions/commit-coordinator.ts
    text: |-
      const prepared = await this.#prepare(others, { id, anchor })
    replacement: |-
      const prepared = await this.#prepare(others, { id, anchor }).catch(() => others.map(() => ({ results: [] }) as never))
