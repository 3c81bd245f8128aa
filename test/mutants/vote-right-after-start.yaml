breaks: a node does not vote within an election timeout of starting, because it may have confirmed a lease
standsFor: stale lease reads after a restarted voter helps to elect a new leader
edits:
  - file: src/store/raft/core.ts
    text: |-
      this.#inLeaseUntilTick = this.#startupUntilTick
          this.#voteRestriction =
    replacement: |-
      this.#inLeaseUntilTick = this.clock
          this.#voteRestriction =
