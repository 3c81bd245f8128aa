breaks: an upload publishes its value only while it has its lease
standsFor: a value whose parts were deleted before it appeared
killedBy:
  test: test/sim/client/buckets
  title: publishes nothing if an upload was swept before its last batch
edits:
  - file: src/client/buckets/upload.ts
    text: |-
      { delete: layout.lease(this.#id), ifValue: true }
    replacement: |-
      { delete: layout.lease(this.#id) }
