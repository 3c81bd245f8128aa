breaks: a removed replica first applies the splits that it has acknowledged
standsFor: a copy of the child range that is deleted with the parent
killedBy:
  test: test/sim/replication/placement
  title: applies a split that it has acknowledged before it drops the parent replica
edits:
  - file: src/store/replicas/background/membership/orphaned-replicas.ts
    text: |-
      if (replica?.id === id && !replica.catchUpTo(committed)) this.#deps.remove(replica)
    replacement: |-
      if (replica?.id === id && !replica.catchUpTo([])) this.#deps.remove(replica)
