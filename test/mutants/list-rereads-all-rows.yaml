breaks: a change of a list costs the same however many rows are loaded
standsFor: a long chat that slows down its host
killedBy:
  test: test/app/http/socket/growing-lists
  title: is the same for an insert at the top with 100 and with 1,000 rows loaded
edits:
  - file: src/app/runtime/host/lists/list-reader.ts
    text: |-
      if (changes === null) return
    replacement: |-
      if (changes?.length !== 0) return
