breaks: whatever erases an entity includes its rows
standsFor: a forgotten user whose messages are still on disk
killedBy:
  test: test/sim/collections/collections
  title: collections match plain maps in the first seeds
edits:
  - file: src/app/runtime/owner/collections/purge.ts
    text: |-
      [marker, ...deletesOf(page.map((row) => row.key))]
    replacement: |-
      [marker]
