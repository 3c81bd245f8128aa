breaks: entries that all replicas have on disk are evicted from memory
standsFor: idle ranges that need as much memory as busy ones (100 ranges, 573 MiB)
killedBy:
  test: test/store/raft/replication
  title: entries that all replicas have on disk are dropped from memory when they are applied
edits:
  - file: src/store/raft/core.ts
    text: |-
      this.log.markStable({ index, evictTo: Math.min(this.#applied, this.#allPersisted) as LogIndex })
    replacement: |-
      this.log.markStable({ index, evictTo: NO_INDEX })
