breaks: a sweep reads the lease of an upload before its head
standsFor: the parts of a value that was published between the two reads are deleted
edits:
  - file: src/client/buckets/sweep.ts
    text: |-
      const { layout } = context
    replacement: |-
      const { layout } = context
      const earlier = await readEvenIfOverdue<Partial<PartsHead> | null>(context, layout.head(key), call)
  - file: src/client/buckets/sweep.ts
    text: |-
      const head = await readEvenIfOverdue<Partial<PartsHead> | null>(context, layout.head(key), call)
    replacement: |-
      const head = earlier
