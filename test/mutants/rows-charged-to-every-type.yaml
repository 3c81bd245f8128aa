breaks: a type without collections pays nothing for them
standsFor: larger snapshots in every app that has no rows
killedBy:
  test: test/sim/collections/collections
  title: collections match plain maps in the first seeds
edits:
  - file: src/app/model/entity/machine.ts
    text: |-
      this.positions !== NO_POSITIONS && { collections
    replacement: |-
      { collections
