breaks: an owner that cannot compute entries makes their index incomplete
standsFor: entries that go stale during a rollback
killedBy:
  test: test/app/runtime/indexes/releases
  title: a lower version makes an index incomplete, and its own release completes it again
edits:
  - file: src/app/runtime/owner/indexes/shard-indexes.ts
    text: |-
      if (!hasChanged) this.#keepUncomputable
    replacement: |-
      this.#keepUncomputable
