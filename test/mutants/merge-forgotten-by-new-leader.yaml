breaks: every new leader of a sealed range continues its merge
standsFor: a merge that is stuck after a failover
edits:
  - file: src/store/replicas/background/merges/range-merger.ts
    text: |-
      if (!replica.isLeader) continue
            this.#sealed.discover(replica)
    replacement: |-
      if (!replica.isLeader) continue
