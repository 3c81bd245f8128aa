breaks: a late retry does not start a deleted run again
standsFor: a deletion that leaves no trace
killedBy:
  test: test/app/runtime/erasure/runs
  title: refuses a late retry of its start, but no other delayed start
edits:
  - file: src/app/runtime/owner/activation.ts
    text: 'this.#tombstoneMs ??= ms'
    replacement: 'this.#tombstoneMs ??= 0 * ms'
