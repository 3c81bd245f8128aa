breaks: the write buffer drops the oldest record of a key first
standsFor: a read that goes to the database for a record that is not there yet
killedBy:
  test: test/store/storage/state-rules
  title: the write buffer unlinks a removed record from newer ones of its key
edits:
  - file: src/store/storage/state/write-buffer.ts
    text: |-
      if (record.newer !== null) {
            record.newer.older = null
            return
          }
          const keys = this.#newest.get(record.storage)!
          keys.delete(record.key)
          if (keys.size === 0) this.#newest.delete(record.storage)
    replacement: |-
      const keys = this.#newest.get(record.storage)
          keys?.delete(record.key)
          if (keys?.size === 0) this.#newest.delete(record.storage)
