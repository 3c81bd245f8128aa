breaks: a reader gets the parts from the snapshot that has their head
standsFor: a download that fails because the value was replaced
killedBy:
  test: test/sim/client/buckets
  title: keeps streaming a value that is deleted and swept meanwhile
edits:
  - file: src/client/buckets/download.ts
    text: |-
      Download(context, key, head, snapshot)
    replacement: |-
      Download(context, key, head, { getMany: context.db.getMany.bind(context.db), close: () => snapshot.close() })
