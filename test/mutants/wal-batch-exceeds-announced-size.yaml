breaks: a WAL batch is never larger than the previous batch announced
standsFor: remains of a torn batch that one startup overlooks and the next treats as corruption
killedBy:
  test: test/store/storage/wal/lookahead
  title: erases all of a large torn batch, whichever sector is missing
edits:
  - file: src/store/storage/wal/wal.ts
    text: |2
          if (batch.length > this.#nextBatchBytesMax)
            return this.#raiseSizeLimit(batch.length, () => this.#appendRecords(records, done))
    replacement: ''
