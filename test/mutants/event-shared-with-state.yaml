breaks: a reducer receives a copy of the event
standsFor: an event that is modified before it is encoded
edits:
  - file: src/app/model/entity/context.ts
    text: |-
      runReducer(reducer, state, copy())
    replacement: |-
      runReducer(reducer, state, commit.events!.at(-1)![1])
