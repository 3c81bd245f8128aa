breaks: a bulk stop takes the runs that are at a worker after those that wait for a slot
standsFor: a terminate that starts tasks which waited only for a worker
killedBy:
  test: test/app/runtime/limits/bulk-stop
  title: starts no run that waits for a slot of a task
edits:
  - file: src/app/runtime/drivers/runs/driver.ts
    text: |-
      attempts.filter(({ workers }) => workers.length > 0).map
    replacement: |-
      attempts.filter(({ workers }) => workers.length >= 0).map
