breaks: nothing is deleted from the state database while a read is open
standsFor: live keys that vanish in a compaction (google/leveldb 320)
killedBy:
  test: test/store/storage/read-barrier
  title: a delete runs after the open reads, and before later ones
edits:
  - file: src/store/storage/state/read-barrier.ts
    text: |-
      if (this.#openReads > 0) {
    replacement: |-
      if (this.#openReads < 0) {
