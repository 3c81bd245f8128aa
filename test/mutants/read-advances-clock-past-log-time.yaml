breaks: a read advances a range's clock at most to log time
standsFor: one clock that is a day ahead and drags a range's versions along through a bounded-staleness read
edits:
  - file: src/store/replicas/loop/store-components.ts
    text: |-
      if (this.#isTooFarAhead(version, this.time.horizon)) return
    replacement: |-
      if (this.#isTooFarAhead(version)) return
