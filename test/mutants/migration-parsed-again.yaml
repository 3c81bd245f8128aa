breaks: no value is converted twice
standsFor: 300 cents that become 30,000
killedBy:
  simulation: releases
  seed: 3
edits:
  - file: src/app/model/workflow/api/input-migrations.ts
    text: |-
      this.#check(result)
    replacement: |-
      if (this.#schema) return validate('the input', this.#schema, result)
