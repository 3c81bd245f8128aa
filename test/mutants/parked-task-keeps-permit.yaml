breaks: a task without a worker releases its permits, wherever in the backlog it waits
standsFor: a healthy job that hangs behind a dead one
killedBy:
  test: test/app/runtime/load/no-worker
  title: behind more tasks than the host keeps in memory
edits:
  - file: src/app/runtime/drivers/runs/backlog.ts
    text: |-
      backlog.parked().filter(holdsPermits)
    replacement: |-
      backlog.parked().filter(() => false)
