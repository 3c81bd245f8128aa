breaks: the last WAL batch found at startup is synced before anything depends on it
standsFor: a batch that is acknowledged after a failed fsync because it can be read (fsyncgate, ATC 2020)
killedBy:
  test: test/store/storage/wal/wal
  title: makes a batch durable during recovery if its original sync had failed
edits:
  - file: src/store/storage/wal/recover.ts
    text: |2
        await writeAndSync(last.segment, last.segment.file.readSync({ at: last.at, length: last.length }), last.at)
    replacement: ''
