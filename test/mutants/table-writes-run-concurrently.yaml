breaks: the table writes of a transaction run one at a time
standsFor: two users with one e-mail address
killedBy:
  test: test/sim/client/tables
  title: refuses one of two concurrent inserts of a row, and then commits without a trace of it
edits:
  - file: src/client/tables/table-transaction.ts
    text: |-
      const result = Promise.all([lastWrites.get(this.reader), this.#maintainedIndexes(), prefetch()])
    replacement: |-
      const result = Promise.all([null, this.#maintainedIndexes(), prefetch()])
