breaks: only the claim that has dispatched a function's job accepts its first report
standsFor: a function that acts on a signal or result that was never committed
killedBy:
  test: test/app/runtime/workflows/fencing
  title: is fenced, while no job has reported, if it was dispatched by another claim, from a state that may not have been committed
edits:
  - file: src/app/model/workflow/jobs/function-reports.ts
    text: report.claimId === claimId
    replacement: claimId !== null
