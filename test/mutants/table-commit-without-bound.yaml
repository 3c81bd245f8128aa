breaks: a table write commits only while its indexes are in force
standsFor: a row that is missing from a new index
killedBy:
  test: test/sim/client/tables
  title: retries a write whose commit is delayed until the index is built
edits:
  - file: src/client/tables/table-transaction.ts
    text: |-
      return nextPossibleChange(descriptor, seen)
    replacement: |-
      return (nextPossibleChange(descriptor, seen) + 2 ** 40) as Version
