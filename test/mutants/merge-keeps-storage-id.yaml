breaks: a merged range starts on a new storage id
standsFor: deleted rows that return after a merge
edits:
  - file: src/store/replicas/replica/applied-state.ts
    text: |-
      storage: this.#host.allocateStorage() }]
    replacement: |-
      storage: this.#storages[0]!.storage }]
