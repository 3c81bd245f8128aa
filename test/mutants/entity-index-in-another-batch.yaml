breaks: entries are written atomically with their commit
standsFor: a crash that leaves an entity listed under its old values
killedBy:
  test: test/sim/entities/catalog
  title: indexes and consumers match the model in the first seeds
edits:
  - file: src/app/runtime/owner/indexes/entity-entries.ts
    text: |-
      transition.rows.push(...this.#update(machine, true))
    replacement: |-
      this.#shard.commits.add(this.#update(machine, true))
