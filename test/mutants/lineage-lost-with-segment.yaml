breaks: the WAL keeps a range's lineage while it is needed to rebuild the session table
standsFor: a retry that is executed again after a split and a restart
killedBy:
  test: test/store/storage/wal/lineage
  title: is recovered with shared ancestors, even after its first segment is deleted
edits:
  - file: src/store/storage/wal/contents.ts
    text: |-
      for (const [range, link] of this.#lineageLinks) records.push(lineageRecord(range, link))
    replacement: |-
      for (const [range, link] of this.#lineageLinks) if (range === 0) records.push(lineageRecord(range, link))
