breaks: the table writes of a transaction run one at a time
standsFor: two users with one e-mail address
edits:
  - file: src/client/tables/table-transaction.ts
    text: |-
      const result = Promise.all([lastWrites.get(this.reader), this.#maintainedIndexes(), prefetch()])
    replacement: |-
      const result = Promise.all([null, this.#maintainedIndexes(), prefetch()])
