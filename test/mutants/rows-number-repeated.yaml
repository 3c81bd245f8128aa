breaks: append numbers rows without gaps or repeats
standsFor: a batch whose lines overwrite each other
killedBy:
  test: test/sim/collections/collections
  title: collections match plain maps in the first seeds
edits:
  - file: src/app/model/entity/collections/transition-rows.ts
    text: |-
      this.#changed.get(name) ?? this.#entity.positions[name]
    replacement: |-
      this.#entity.positions[name]
