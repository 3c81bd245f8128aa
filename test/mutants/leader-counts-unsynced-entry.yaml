breaks: a leader counts its own copy of an entry only once it is on disk (thesis 10.2.1)
standsFor: a committed write that the leader loses in a power cut
killedBy:
  test: test/store/raft/replication
  title: '10.2.1: a leader sends before its own write, and counts itself only afterwards'
edits:
  - file: src/store/raft/replication.ts
    text: |-
      if (replica === core.self) return core.writes.persistedIndex
    replacement: |-
      if (replica === core.self) return core.log.lastIndex
