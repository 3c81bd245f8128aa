breaks: every new leader of a sealed range continues its merge
standsFor: a merge that is stuck after a failover
killedBy:
  test: test/sim/ranges/merges
  title: waits for the decision of the right range however long it takes, also under a new leader
edits:
  - file: src/store/replicas/background/merges/range-merger.ts
    text: |-
      if (!replica.isLeader) continue
            this.#sealed.discover(replica)
    replacement: |-
      if (!replica.isLeader) continue
