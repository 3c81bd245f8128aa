breaks: snapshots keep the old version until a handler of the new version has succeeded
standsFor: a canary that has acknowledged nothing, but leaves entities that the old version cannot load
killedBy:
  test: test/app/runtime/entities/changed-code
  title: leaves the entities to the old version if it rejected enough for a snapshot
edits:
  - file: src/app/model/entity/state/entity-state.ts
    text: |-
      if (this.#unmigrated === null) return snapshot
    replacement: |-
      if (this.#unmigrated === null || this.#unmigrated.schemaVersion > 0) return snapshot
