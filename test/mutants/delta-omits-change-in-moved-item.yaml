breaks: a delta includes the changes inside the array items that it moves
standsFor: a change tracker that loses a write to an object whose index has changed
killedBy:
  test: test/app/model/entity/delta
  title: is small for a sort that moves one item in a large state
edits:
  - file: src/app/model/entity/delta/builder.ts
    text: |-
      at++) this.#addInnerEdit(edits, at, before[at - start])
    replacement: |-
      at++) void at
