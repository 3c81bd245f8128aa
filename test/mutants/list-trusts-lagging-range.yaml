breaks: a list applies a change only once all its ranges have reached that version
standsFor: a row that moves, and shows twice or not at all
killedBy:
  test: test/app/http/socket/growing-lists
  title: waits for a range that lags by only a moment
edits:
  - file: src/app/runtime/host/lists/list-reader.ts
    text: |-
      isAheadOfSomeRange || hasBacklog
    replacement: |-
      isAheadOfSomeRange && hasBacklog
