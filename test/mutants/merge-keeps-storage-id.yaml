breaks: a merged range starts on a new storage id
standsFor: deleted rows that return after a merge
killedBy:
  test: test/sim/ranges/merges
  title: a row does not return on a node that has missed its delete and the merge after it
edits:
  - file: src/store/replicas/replica/applied-state.ts
    text: |-
      storage: this.#host.allocateStorage() }]
    replacement: |-
      storage: this.#storages[0]!.storage }]
