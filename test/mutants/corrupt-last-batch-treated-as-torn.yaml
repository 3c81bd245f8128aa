breaks: an invalid last WAL batch whose sectors were all written is corrupt, not torn
standsFor: one flipped bit on a node that then becomes leader and deletes committed data (NATS 2.12.1)
killedBy:
  test: test/store/storage/wal/corruption
  title: does not drop a corrupt batch when the next one is torn
edits:
  - file: src/store/storage/wal/scan.ts
    text: |-
      if (found.batch.isTorn) this.#tornBatch = found
    replacement: |-
      if (found.batch.fault !== null) this.#tornBatch = found
