breaks: a call whose idempotency key has no time is looked up before it runs
standsFor: a retried payment that is charged twice after a failover
killedBy:
  test: test/app/runtime/entities/idempotency
  title: runs a call once, however many commits follow and whichever process retries it
edits:
  - file: src/app/runtime/owner/calls/deduplicator.ts
    text: |-
      return searchResult === null || this.#recent.mayHaveRun({ id: call.id, issuedAt: 0 }, searchResult.upToRevision)
    replacement: |-
      return this.#recent.has(call.id)
