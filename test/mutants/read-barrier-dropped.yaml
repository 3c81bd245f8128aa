breaks: nothing is deleted from the state database while a read is open
standsFor: live keys that vanish in a compaction (google/leveldb 320)
edits:
  - file: src/store/storage/state/read-barrier.ts
    text: |-
      if (this.#openReads > 0) {
    replacement: |-
      if (this.#openReads < 0) {
