breaks: recent calls are checked again after the log has been searched for a duplicate
standsFor: two copies of a call that pass the duplicate check concurrently
killedBy:
  test: test/app/runtime/entities/idempotency
  title: a call runs once if the log is searched for two of its attempts together
edits:
  - file: src/app/runtime/owner/calls/deduplicator.ts
    text: |-
      if (this.#needsSearch(call, searchResult)) return NEEDS_READ
    replacement: |-
      if (searchResult === null && this.#needsSearch(call, searchResult)) return NEEDS_READ
