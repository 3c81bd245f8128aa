breaks: an outcome that races with a suspension gets a new job
standsFor: a run that waits forever for a result that it has
killedBy:
  test: test/app/runtime/workflows/starts
  title: a function can be started and signaled by an entity
edits:
  - file: src/app/model/workflow/jobs/function-reports.ts
    text: |-
      !hasWork(run)
    replacement: |-
      !hasWork(run) || run.function.ready.length > 0
  - file: src/app/model/workflow/reducers/function-reducers.ts
    text: |-
      setStatus(mainStepOf(run), 'pending', at)
          advance(run, at)
    replacement: |-
      setStatus(mainStepOf(run), 'pending', at)
