breaks: a task that has released its permits for lack of a worker acquires them again
standsFor: a limit that is exceeded when the workers come back
killedBy:
  test: test/app/runtime/load/no-worker
  title: keeps the limit if the worker comes back halfway
edits:
  - file: src/app/runtime/drivers/runs/task-attempt.ts
    text: |-
      (hasNoWorker ? WORKER_IS_BACK_REASON : null)
    replacement: |-
      null
