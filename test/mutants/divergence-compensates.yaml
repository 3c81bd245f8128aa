breaks: only a deliberate error fails a run
standsFor: a bad deploy that refunds every open order
killedBy:
  test: test/app/runtime/workflows/lost-outcomes
  title: is stuck if it starts the branch and returns at once, with an array of promises that it has not awaited
edits:
  - file: src/app/model/workflow/jobs/function-reports.ts
    text: |-
      if (!abandonsSteps) ctx.emit('jobEnded', { at: ctx.nowMs, hasFailed: true })
    replacement: |-
      if (uncaught === undefined && run.stop === undefined) withEffects(ctx, () => ctx.emit('timedOut', { at: ctx.nowMs }))
      if (!isCurrentJob(run, jobId)) return
      if (!abandonsSteps) ctx.emit('jobEnded', { at: ctx.nowMs, hasFailed: true })
