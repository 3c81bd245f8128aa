breaks: unapplied entries stay in memory only up to a limit
standsFor: a follower whose memory grows with every write while its state database stalls (512 MiB with a limit of 4)
killedBy:
  test: test/store/raft/replication
  title: a full entry cache evicts stable entries even before they are applied, and they are read back from disk
edits:
  - file: src/store/raft/core.ts
    text: |-
      const index = Math.min(this.#commit, this.writes.persistedIndex) as LogIndex
    replacement: |-
      const index = Math.min(this.#applied, this.writes.persistedIndex) as LogIndex
