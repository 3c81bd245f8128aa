breaks: a backfill reads each row in the transaction that indexes it
standsFor: an index entry for a value that the row no longer has
edits:
  - file: src/client/tables/backfill.ts
    text: |-
      async (tx) => {
    replacement: |-
      async (tx) => {
                tx.getMany = db.getMany.bind(db)
