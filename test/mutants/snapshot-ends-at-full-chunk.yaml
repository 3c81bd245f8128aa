breaks: a snapshot ends at the end of its span, not when a chunk is full
standsFor: moves that lose some acknowledged inserts (Dgraph 1.0.2)
killedBy:
  test: test/store/storage/gc
  title: contains every version up to its own for any chunk size, and reproduces the state when ingested
edits:
  - file: src/store/storage/state/snapshot-read.ts
    text: |-
      if (last === undefined || (found.length < limit && read < chunkBytes)) return done(null, records, false)
    replacement: |-
      if (last === undefined || (found.length < limit && read <= chunkBytes + limits.stateReadBytesMax)) return done(null, records, false)
