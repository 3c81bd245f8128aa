breaks: a disk write does not count for an entry that was replaced during the sync
standsFor: an acknowledgement for an unsynced entry that replaced another at the same index
killedBy:
  test: test/store/raft/replication
  title: an entry that was replaced and appended again counts as written only after the last write
edits:
  - file: src/store/raft/write-tracker.ts
    text: |2
          for (const write of this.#inFlight) if (write.validTo > before) write.validTo = before
    replacement: ''
