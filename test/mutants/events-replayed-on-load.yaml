breaks: loading an entity applies the stored deltas, and runs no reducer
standsFor: a deploy that changes a reducer, and with it the state that was acknowledged earlier
killedBy:
  test: test/app/runtime/entities/changed-code
  title: and its history survive a changed reducer
edits:
  - file: src/app/model/entity/machine.ts
    text: |-
      for (const delta of commit.deltas ?? []) this.#state = applyDelta(this.#state, decode(delta), this.#cost)
    replacement: |-
      if (commit.deltas) this.replayEvents(commit.events!)
            void applyDelta
