breaks: compensations start only once no step is running
standsFor: a refund that overtakes its charge
killedBy:
  test: test/app/runtime/workflows/failures
  title: wait for an inline step that is running, after which no further step starts
edits:
  - file: src/app/model/workflow/stop.ts
    text: |-
      const awaitsTasks = run.parent !== undefined || compensationsOf(run).length > 0
    replacement: |-
      const awaitsTasks = run.parent !== undefined
