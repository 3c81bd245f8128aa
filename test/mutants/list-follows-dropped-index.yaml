breaks: a list applies deletions only while its index is complete
standsFor: a page that empties during a rebuild
killedBy:
  test: test/app/http/socket/growing-lists
  title: does not shrink while the entries of its dropped index are deleted
edits:
  - file: src/app/runtime/host/lists/list-reader.ts
    text: |-
      ({ value }) => value === null
    replacement: |-
      ({ value }) => value === undefined
