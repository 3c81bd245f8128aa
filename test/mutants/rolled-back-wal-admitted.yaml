breaks: a node is rejected if its WAL lacks batches that it reported as synced
standsFor: a disk rolled back to a copy made while the node was running
killedBy:
  test: test/store/storage/peer-incarnations
  title: rejects a complete history whose WAL ended before the last reported position
edits:
  - file: src/store/storage/peer-incarnations.ts
    text: |-
      if (next === undefined || next > known.batch) return
    replacement: |-
      if (next === undefined || next > 0) return
