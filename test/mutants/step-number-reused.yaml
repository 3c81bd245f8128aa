breaks: the steps of a run never share a number
standsFor: a step that gets the result of a step of an earlier round
killedBy:
  test: test/app/runtime/workflows/late-rounds
  title: a late result from an earlier round does not complete a step of the next one
edits:
  - file: src/app/model/workflow/reducers/function-reducers.ts
    text: |-
      state.round++
    replacement: |-
      state.round++
      state.nextNumber = MAIN_STEP + 1
