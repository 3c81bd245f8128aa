breaks: a build advances only after the entries that it covers are committed
standsFor: a crash that leaves a ready index without its last entries
killedBy:
  test: test/sim/entities/catalog
  title: indexes and consumers match the model in the first seeds
edits:
  - file: src/app/runtime/owner/indexes/builder.ts
    text: |-
      this.#visit(id)))
          await shard.commits.flushed()
    replacement: |-
      this.#visit(id)))
