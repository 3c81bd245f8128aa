breaks: a stopping run accepts results, but no turns
standsFor: a cancelled run that asks for further steps
killedBy:
  test: test/app/runtime/workflows/cancel-race
  title: a function takes no turn after its cancellation, even if a step ends at the same moment
edits:
  - file: src/app/model/workflow/functions/reports.ts
    text: |-
      const isOpen = run.stop === undefined && isCurrentJob(run, report.jobId)
    replacement: |-
      const isOpen = isCurrentJob(run, report.jobId)
  - file: src/app/model/workflow/functions/reports.ts
    text: |-
      delivered?.delivery === 'ready'
    replacement: |-
      delivered?.delivery === 'ready' || (run.stop !== undefined && turn.isEarly)
