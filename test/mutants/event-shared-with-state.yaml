breaks: a reducer receives a copy of the event
standsFor: an event that is modified before it is encoded
killedBy:
  test: test/app/model/entity/commits
  title: a commit has the event as it was emitted, even if the reducer changes its argument
edits:
  - file: src/app/model/entity/context.ts
    text: |-
      runReducer(reducer, state, copy())
    replacement: |-
      runReducer(reducer, state, commit.events!.at(-1)![1])
