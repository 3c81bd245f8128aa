breaks: only its own row deletes the entry of a unique index
standsFor: a row that is missing from a new unique index
killedBy:
  test: test/sim/client/tables
  title: reports progress, resumes after an interruption, and includes the writes of an old program
edits:
  - file: src/client/tables/index-writes.ts
    text: |-
      const isOwner = !index.unique || index.state === 'ready' || isSameTuple(ownerOf(tx, entry), key)
    replacement: |-
      const isOwner = !index.unique || index.state !== 'dropping' || isSameTuple(ownerOf(tx, entry), key)
