breaks: a sealed range stays empty
standsFor: a write that is dropped by the merge after it
edits:
  - file: src/store/kv/state-machine.ts
    text: |-
      return isMerging(this.#bookkeeping) ? this.#mergeInProgress : applyWrite
    replacement: |-
      return isRetired(this.#bookkeeping) ? this.#mergeInProgress : applyWrite
