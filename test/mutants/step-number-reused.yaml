breaks: the steps of a run never share a number
standsFor: two charges with one idempotency key
quickSeed: 3
edits:
  - file: src/app/model/workflow/functions/reducers.ts
    text: |-
      state.round++
    replacement: |-
      state.round++
      state.nextNumber = FUNCTION_NODE + 1
