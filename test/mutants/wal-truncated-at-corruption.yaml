breaks: corruption before an intact WAL batch is not a torn tail
standsFor: a log truncated at a checksum error, losing the committed entries after it (protocol-aware recovery, FAST 2018)
killedBy:
  test: test/store/storage/wal/corruption
  title: never mistakes a flipped byte in the last batch for a torn write
edits:
  - file: src/store/storage/wal/scan.ts
    text: |-
      this.#nextSizeLog2 = batch.header.nextSizeLog2
    replacement: |-
      if (batch.corruptRows.size > 0) return
            this.#nextSizeLog2 = batch.header.nextSizeLog2
