breaks: a replica's state is deleted only after another state has durably replaced it
standsFor: one flipped bit that deletes the only copy of a range
killedBy:
  test: test/sim/replication/placement
  title: 'the last intact replica is not removed in favour of a voter that has lost its state (during the joint change: true)'
edits:
  - file: src/store/replicas/replica/replica.ts
    text: |-
      return [...this.#state.storages, ...this.#state.invalidatedStorages, ...this.#checkpoints.storages]
    replacement: |-
      return this.#state.storages
