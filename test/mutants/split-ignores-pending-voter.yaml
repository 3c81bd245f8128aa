breaks: a split does not create a child whose empty voter is being written
standsFor: a replica that acknowledges entries, and has no state after a restart
killedBy:
  test: test/store/replicas/skipped-splits
  title: a split does not create a child whose empty voter is being written to the WAL
edits:
  - file: src/store/replicas/node/state/lifecycle.ts
    text: |-
      this.#pendingVoters.add(range)
    replacement: |-
      this.#pendingVoters.delete(range)
