breaks: the tick at which a replica is next due depends only on its own state
standsFor: a node that crashes when LevelDB stalls briefly under heavy writes
killedBy:
  test: test/store/replicas/apply-backpressure
  title: a range whose entry waits for LevelDB continues, although other ranges fill the write buffer meanwhile
edits:
  - file: src/store/replicas/replica/replica.ts
    text: |-
      return this.#isRemoved ? Number.POSITIVE_INFINITY : this.#syncedTick + this.raft.ticksUntilDue
    replacement: |-
      return this.#isRemoved ? Number.POSITIVE_INFINITY : this.#syncedTick + (this.isApplyBlocked ? 1 : this.raft.ticksUntilDue)
