breaks: the input schema checks the result of a migration
standsFor: a forgotten fee that is billed as NaN
killedBy:
  simulation: releases
  seed: 1
edits:
  - file: src/app/model/workflow/api/input-migrations.ts
    text: |-
      this.#check(result)
    replacement: |-
      void this.#check
