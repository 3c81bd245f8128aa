breaks: an entity's later commits wait behind its dead-lettered commit
standsFor: a dead-letter queue that breaks ordering
edits:
  - file: src/app/runtime/drivers/consumers/driver.ts
    text: |-
      const deadLetters = new Set((await this.#state()).deadLetters.map(({ id }) => id))
    replacement: |-
      const deadLetters = new Set((await this.#state()).deadLetters.map(({ id }) => `${id}?`))
