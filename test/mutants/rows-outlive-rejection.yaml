breaks: a handler's rows commit with its events and reply, or not at all
standsFor: a ledger that has the first half of a rejected batch
killedBy:
  test: test/sim/collections/collections
  title: collections match plain maps in the first seeds
edits:
  - file: src/app/model/entity/machine.ts
    text: |-
      this.finishTransition({ commit: withoutEffects, rows: [], needsSnapshot: false })
    replacement: |-
      ((kept) => {
        this.positions = applyRows(this, kept)
        return this.finishTransition(kept)
      })({ ...draft, commit: withoutEffects, rows: [], needsSnapshot: false })
