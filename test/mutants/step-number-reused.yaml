breaks: the steps of a run never share a number
standsFor: two charges with one idempotency key
killedBy:
  test: test/app/runtime/workflows/journal
  title: waits for open steps, gives the next round other idempotency keys, and drops the compensations
edits:
  - file: src/app/model/workflow/functions/reducers.ts
    text: |-
      state.round++
    replacement: |-
      state.round++
      state.nextNumber = FUNCTION_NODE + 1
