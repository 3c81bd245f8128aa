breaks: a build visits every entity
standsFor: an off-by-one error between two pages of a backfill
killedBy:
  test: test/sim/entities/catalog
  title: indexes and consumers match the model in the first seeds
edits:
  - file: src/app/runtime/owner/indexes/builder.ts
    text: |-
      next: ids[limit] ?? null
    replacement: |-
      next: ids.length > limit ? `${ids[limit]} ` : null
