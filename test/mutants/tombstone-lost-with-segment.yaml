breaks: a replica's tombstone is kept permanently
standsFor: a removed replica that a late message creates again
killedBy:
  test: test/store/storage/wal/contents
  title: drops a range's data on a tombstone, keeps the tombstone forever, and accepts only newer replicas
edits:
  - file: src/store/storage/wal/contents.ts
    text: |-
      records.push(tombstoneRecord(range, minReplicaId, 'preamble', this.#vacated.get(range)))
    replacement: |-
      if (range === 0) records.push(tombstoneRecord(range, minReplicaId, 'preamble', this.#vacated.get(range)))
