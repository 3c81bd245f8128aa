breaks: a turn that has asked for steps is never withdrawn
standsFor: a retry that goes on as if nothing had been refunded
killedBy:
  test: test/app/runtime/workflows/failures
  title: is not taken back if it is thrown after a step in finally
edits:
  - file: src/app/runtime/worker/functions/replay.ts
    text: |-
      if (delivery!.steps.length > 0) return null
    replacement: |-
      if (delivery === undefined) return null
  - file: src/app/model/workflow/functions/reducers.ts
    text: |-
      node.status !== 'completed' && askedForNothing &&
    replacement: |-
      node.status !== 'completed' && (askedForNothing || node.count > 0) &&
