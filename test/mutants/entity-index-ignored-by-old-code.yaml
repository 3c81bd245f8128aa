breaks: an owner that cannot compute entries makes their index incomplete
standsFor: entries that go stale during a rollback
killedBy:
  test: test/sim/entities/catalog
  title: indexes and consumers match the model in the first seeds
edits:
  - file: src/app/runtime/owner/indexes/shard-indexes.ts
    text: |-
      if (!hasChanged) this.#keepUncomputable
    replacement: |-
      this.#keepUncomputable
