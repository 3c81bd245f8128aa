breaks: a backfill reads each row in the transaction that indexes it
standsFor: an index entry for a value that the row no longer has
killedBy:
  test: test/sim/client/tables
  title: does not index the old value of a row that changes during the backfill
edits:
  - file: src/client/tables/backfill.ts
    text: |-
      tx.hooks.getRows(keys)
    replacement: |-
      tx.hooks.core.get(keys)
