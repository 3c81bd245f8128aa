breaks: compensations start only once no step is running
standsFor: a refund that overtakes its charge
killedBy:
  test: test/app/runtime/graphs/sagas
  title: waits for a running task even if the run moves to a new owner
edits:
  - file: src/app/model/workflow/reducers/stop.ts
    text: |-
      const awaitsTasks = run.parent !== undefined || compensationsOf(run).length > 0
    replacement: |-
      const awaitsTasks = run.parent !== undefined
