breaks: a replica's tombstone is kept permanently
standsFor: a removed replica that a late message creates again
edits:
  - file: src/store/storage/wal/contents.ts
    text: |-
      records.push(tombstoneRecord(range, minReplicaId, 'preamble', this.#vacated.get(range)))
    replacement: |-
      if (range === 0) records.push(tombstoneRecord(range, minReplicaId, 'preamble', this.#vacated.get(range)))
