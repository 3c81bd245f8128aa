breaks: a range that has merged and split stays until its children are indexed
standsFor: a tombstone that is dropped while an outdated index row hides the range that needs it
edits:
  - file: src/store/replicas/background/merges/range-merger.ts
    text: |-
      return this.#unindexedMergers.has(range)
    replacement: |-
      return this.#unindexedMergers.size < 0
