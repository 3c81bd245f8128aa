breaks: orphaned records are deleted even if another range still uses their storage id
standsFor: a disk that fills with the keys of ranges that were split and then replaced by a snapshot
killedBy:
  test: test/store/replicas/lifecycle
  title: only deletes its own part of a storage that it shares with the other half of a split
edits:
  - file: src/store/replicas/node/state/orphaned-data.ts
    text: |-
      const released = remaining === undefined ? [EVERYTHING] : releasedSpans(spans, remaining)
    replacement: |-
      const released = remaining === undefined ? [EVERYTHING] : releasedSpans(spans, spans)
