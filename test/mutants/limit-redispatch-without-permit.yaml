breaks: a job that is dispatched again needs a new permit
standsFor: a rate that is exceeded after a crash
killedBy:
  test: test/app/runtime/limits/tasks
  title: counts an attempt that is restarted after a crash toward the rate
edits:
  - file: src/app/model/workflow/steps/job.ts
    text: |-
      if (step.spec.limits !== undefined) setStatus(step, 'waiting', at)
    replacement: |-
      if (step.spec.limits !== undefined) void at
