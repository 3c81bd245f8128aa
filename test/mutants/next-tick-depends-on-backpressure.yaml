breaks: the tick at which a replica is next due depends only on its own state
standsFor: a node that crashes when LevelDB stalls briefly under heavy writes
edits:
  - file: src/store/replicas/replica/replica.ts
    text: |-
      return this.#isRemoved ? Number.POSITIVE_INFINITY : this.#syncedTick + this.raft.ticksUntilDue
    replacement: |-
      return this.#isRemoved ? Number.POSITIVE_INFINITY : this.#syncedTick + (this.isApplyBlocked ? 1 : this.raft.ticksUntilDue)
