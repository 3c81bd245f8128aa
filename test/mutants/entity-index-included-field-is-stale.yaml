breaks: a change of an included field rewrites its entries
standsFor: a list that shows an old title
killedBy:
  test: test/sim/entities/catalog
  title: indexes and consumers match the model in the first seeds
edits:
  - file: src/app/model/entity/indexes/entries.ts
    text: |-
      || spec.include.some(isChanged)
    replacement: |-
      || false
