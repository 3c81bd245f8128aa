breaks: a node does not vote within an election timeout of starting, because it may have confirmed a lease
standsFor: stale lease reads after a restarted voter helps to elect a new leader
killedBy:
  test: test/store/raft/thesis/3-transfer
  title: '6.4.1: a restarted replica does not vote for one election timeout, except in a leadership transfer'
edits:
  - file: src/store/raft/core.ts
    text: |-
      this.#inLeaseUntilTick = this.#startupUntilTick
          this.#voteRestriction =
    replacement: |-
      this.#inLeaseUntilTick = this.clock
          this.#voteRestriction =
