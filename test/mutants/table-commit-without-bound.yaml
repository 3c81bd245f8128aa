breaks: a table write commits only while its indexes are in force
standsFor: a row that is missing from a new index
edits:
  - file: src/client/tables/table-transaction.ts
    text: |-
      return nextPossibleChange(descriptor, seen)
    replacement: |-
      return (nextPossibleChange(descriptor, seen) + 2 ** 40) as Version
