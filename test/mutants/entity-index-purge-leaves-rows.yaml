breaks: a dropped index leaves no rows
standsFor: personal data that outlives its index
killedBy:
  test: test/sim/entities/catalog
  title: indexes and consumers match the model in the first seeds
edits:
  - file: src/app/runtime/storage/indexes/catalog.ts
    text: |-
      keys.index(shard, 'entries', id)
    replacement: |-
      keys.index(shard, 'entries', -id)
