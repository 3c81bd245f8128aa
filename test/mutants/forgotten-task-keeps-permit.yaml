breaks: a host finds the tasks again that it has forgotten while they held permits
standsFor: a healthy job that hangs behind a dead one
killedBy:
  test: test/app/runtime/load/no-worker
  title: a host releases the permits of the tasks that it has forgotten before it noticed the outage
edits:
  - file: src/app/runtime/drivers/runs/backlog.ts
    text: |-
      if (holdsPermits(attempt)) {
    replacement: |-
      if (holdsPermits(attempt) && this.#host.hasNoWorker(attempt.task)) {
