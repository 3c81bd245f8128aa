breaks: a change of a list costs the same however many rows are loaded
standsFor: a long chat that slows down its host
killedBy:
  test: test/app/http/socket/growing-lists
  title: is a read of only the missing rows when a full page loses one
edits:
  - file: src/app/runtime/host/lists/list-reader.ts
    text: |-
      if (changes === null) return
    replacement: |-
      if (changes?.length !== 0) return
