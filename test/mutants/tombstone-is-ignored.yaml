breaks: a late retry does not create an erased entity again
standsFor: a deletion that leaves no trace
killedBy:
  test: test/app/runtime/erasure/history
  title: does not run the retry of a call with a timed key on a deleted entity
edits:
  - file: src/app/runtime/owner/calls/deduplicator.ts
    text: 'this.#tombstoneMs ??= ms'
    replacement: 'this.#tombstoneMs ??= 0 * ms'
