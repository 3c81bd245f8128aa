breaks: a read advances a range's clock at most to log time
standsFor: one clock that is a day ahead and drags a range's versions along through a bounded-staleness read
killedBy:
  test: test/sim/client/deadlines
  title: expire a key at most 0 ms early if the clocks are off by [ 0, 3600000 ]
edits:
  - file: src/store/replicas/loop/store-components.ts
    text: |-
      if (this.#isTooFarAhead(version, this.time.horizon)) return
    replacement: |-
      if (this.#isTooFarAhead(version)) return
