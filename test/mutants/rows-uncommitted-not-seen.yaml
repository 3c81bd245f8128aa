breaks: a handler sees every earlier write of its entity
standsFor: a payment that counts twice, because its repeat came before the first was committed
killedBy:
  test: test/sim/collections/collections
  title: collections match plain maps in the first seeds
edits:
  - file: src/app/model/entity/collections/overlay.ts
    text: |-
      row?.generation === generation ? row.value : undefined
    replacement: |-
      undefined
