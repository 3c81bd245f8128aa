breaks: only the result of a task's current job is accepted
standsFor: a result from before a restart, computed from the old inputs
killedBy:
  test: test/app/runtime/workflows/fencing
  title: waits only for the latest job of a step
edits:
  - file: src/app/model/workflow/jobs/jobs.ts
    text: |-
      'running' && step.jobNumber === jobId
    replacement: |-
      'running' && step.jobNumber >= jobId
