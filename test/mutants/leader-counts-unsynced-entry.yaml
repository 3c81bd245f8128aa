breaks: a leader counts its own copy of an entry only once it is on disk (thesis 10.2.1)
standsFor: a committed write that the leader loses in a power cut
edits:
  - file: src/store/raft/replication.ts
    text: |-
      if (replica === core.self) return core.writes.persistedIndex
    replacement: |-
      if (replica === core.self) return core.log.lastIndex
