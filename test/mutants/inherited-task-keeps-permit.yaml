breaks: a new owner finds the queued tasks that hold permits and have no worker
standsFor: a healthy job that hangs behind a dead one after a restart
killedBy:
  test: test/app/runtime/load/no-worker
  title: behind 500 tasks and a restart
edits:
  - file: src/app/runtime/drivers/runs/backlog.ts
    text: |-
      for (const { sweep } of lanes) sweep?.tick()
    replacement: |-
      for (const { sweep } of lanes) void sweep
