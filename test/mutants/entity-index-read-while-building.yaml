breaks: an index is complete, or a read fails
standsFor: a list that silently lacks the entities of some shards
killedBy:
  test: test/sim/entities/catalog
  title: indexes and consumers match the model in the first seeds
edits:
  - file: src/app/runtime/storage/indexes/read.ts
    text: |-
      readyShards === shards
    replacement: |-
      readyShards >= shards - 1
