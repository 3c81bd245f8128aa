breaks: a sealed range waits for the decision of its neighbour, however long it takes
standsFor: a merge that is given up after the right range has retired
killedBy:
  test: test/sim/ranges/merges
  title: waits for the decision of the right range however long it takes, also under a new leader
edits:
  - file: src/store/replicas/background/merges/sealed-ranges.ts
    text: |-
      else if (this.#isRightRangeGone(replica, seal))
    replacement: |-
      else if (this.#isRightRangeGone(replica, seal) || this.#deps.monotonicMs() - progress.sinceMs > 1_000)
