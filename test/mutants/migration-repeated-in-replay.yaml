breaks: a migration runs once, and its result is stored
standsFor: a price that follows the price list in each replay
killedBy:
  simulation: releases
  seed: 1
edits:
  - file: src/app/runtime/worker/functions/journaled-execution.ts
    text: |-
      this.#hasMigrated = true
    replacement: |-
      this.#hasMigrated = false
