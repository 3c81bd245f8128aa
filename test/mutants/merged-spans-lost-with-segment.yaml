breaks: each WAL segment repeats the merged spans
standsFor: an absorbed range that returns after a restart
killedBy:
  test: test/store/storage/wal/merges
  title: 'merged spans replace tombstones across a restart (segment deleted: true)'
edits:
  - file: src/store/storage/wal/contents.ts
    text: |-
      spans.length > 0 || highestForgotten > 0
    replacement: |-
      spans.length < 0
