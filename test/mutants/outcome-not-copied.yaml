breaks: a function gets a copy of each result
standsFor: a change to a result that a later replay sees
killedBy:
  test: test/app/runtime/workflows/steps
  title: gives the function a copy of its result
edits:
  - file: src/app/runtime/worker/functions/execution.ts
    text: |-
      cloneRunValue(outcome.value)
    replacement: |-
      outcome.value
