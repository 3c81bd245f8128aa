breaks: a sealed range stays empty
standsFor: a write that is dropped by the merge after it
killedBy:
  test: test/store/kv/merge.model
  title: keeps its invariants, even where a lagging replica comes to overlap a newer one
edits:
  - file: src/store/kv/state-machine.ts
    text: |-
      return isMerging(this.#bookkeeping) ? this.#mergeInProgress : applyWrite
    replacement: |-
      return isRetired(this.#bookkeeping) ? this.#mergeInProgress : applyWrite
