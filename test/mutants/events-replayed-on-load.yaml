breaks: loading an entity applies the stored deltas, and runs no reducer
standsFor: a deploy that changes a reducer, and with it the state that was acknowledged earlier
killedBy:
  test: test/app/runtime/entities/changed-code
  title: and its history survive a changed reducer
edits:
  - file: src/app/model/entity/state/load.ts
    text: |-
      for (const delta of commit.deltas ?? []) value = applyDelta(value, decode(delta), cost)
    replacement: |-
      if (commit.deltas) for (const event of commit.events!) reducerFor(definition, event)(value as object)
          void applyDelta
