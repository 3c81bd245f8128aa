breaks: an entity's later commits wait behind its dead-lettered commit
standsFor: a dead-letter queue that breaks ordering
killedBy:
  test: test/app/runtime/consumers/consumers
  title: dead-letters a failing commit and its successors, continues with other entities, and can be repaired
edits:
  - file: src/app/runtime/drivers/consumers/driver.ts
    text: |-
      const deadLetters = new Set((await this.#state()).deadLetters.map(({ id }) => id))
    replacement: |-
      const deadLetters = new Set((await this.#state()).deadLetters.map(({ id }) => `${id}?`))
