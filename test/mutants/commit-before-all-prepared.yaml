breaks: the commit is sent only if all prepares have succeeded
standsFor: half of a transaction
killedBy:
  test: test/sim/client/split-transparency
  title: a batch reports all failed conditions in order
edits:
  - file: src/client/transactions/commit-coordinator.ts
    text: |-
      const prepared = await this.#prepare(others, { id, anchor })
    replacement: |-
      const prepared = await this.#prepare(others, { id, anchor }).catch(() => others.map(() => ({ results: [] }) as never))
