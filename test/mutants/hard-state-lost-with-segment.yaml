breaks: a new WAL segment repeats the data that must outlive the old segments
standsFor: a term and a vote that are deleted together with their segment
killedBy:
  test: test/store/storage/wal/model
  title: keeps acknowledged batches through restarts, kills and power cuts, and applies the others atomically or not at all
edits:
  - file: src/store/storage/wal/range-log.ts
    text: |-
      if (this.#hardState !== null) records.push(hardStateRecord(range, this.#hardState))
    replacement: |-
      if (this.#hardState !== null && this.#checkpoint === null) records.push(hardStateRecord(range, this.#hardState))
