breaks: a repeated report of a function only gets the current state
standsFor: a turn that is committed twice after a lost reply
killedBy:
  test: test/app/runtime/workflows/fencing
  title: is repeated for any owner, once a job has reported, if it is the same
edits:
  - file: src/app/model/workflow/jobs/function-reports.ts
    text: |-
      report.sequence > job.sequence
    replacement: |-
      report.sequence >= job.sequence
  - file: src/app/model/workflow/jobs/turns.ts
    text: |-
      return needsFirstTurn(run.function)
    replacement: |-
      return needsFirstTurn(run.function) || run.function.job?.sequence === 1
