breaks: a range that has merged and split stays until its children are indexed
standsFor: a tombstone that is dropped while an outdated index row hides the range that needs it
killedBy:
  test: test/sim/ranges/merge-successors
  title: that node can vote for 'the first of its two children', which the outdated row hides
edits:
  - file: src/store/replicas/background/merges/range-merger.ts
    text: |-
      return this.#unindexedMergers.has(range)
    replacement: |-
      return this.#unindexedMergers.size < 0
