breaks: a sweep reads the lease of an upload before its head
standsFor: the parts of a value that was published between the two reads are deleted
killedBy:
  test: test/sim/client/buckets
  title: keeps an upload that is published between the reads of a sweep
edits:
  - file: src/client/buckets/sweep.ts
    text: |-
      if (await db.getEntry(layout.lease(id), call))
    replacement: |-
      const earlier = await db.getEntry<Partial<PartsHead> | null>(layout.head(key), call)
      if (await db.getEntry(layout.lease(id), call))
  - file: src/client/buckets/sweep.ts
    text: |-
      const head = await db.getEntry<Partial<PartsHead> | null>(layout.head(key), call)
    replacement: |-
      const head = earlier
