breaks: a run that stops unwinds all its branches
standsFor: a finally block that is skipped because another branch of Promise.all was rejected first
killedBy:
  test: test/app/runtime/workflows/cleanup
  title: finishes a cleanup of several steps in one branch, although another has already rejected the function
edits:
  - file: src/app/model/workflow/reducers/advance-function.ts
    text: |-
      indexOf(run).total('comingOutcomes') > 0
    replacement: |-
      (run.function.unwinding === undefined && indexOf(run).total('comingOutcomes') > 0)
