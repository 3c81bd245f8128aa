breaks: a turn that has asked for steps is never withdrawn
standsFor: a retry that goes on as if nothing had been refunded
killedBy:
  test: test/app/runtime/workflows/failures
  title: is not taken back if it is thrown after a step in finally
edits:
  - file: src/app/runtime/worker/functions/replay.ts
    text: |-
      delivery.steps.length > 0 || delivery
    replacement: |-
      delivery
  - file: src/app/model/workflow/reducers/turn-reducer.ts
    text: |-
      && askedForNothing &&
    replacement: |-
      && (askedForNothing || isActionStep(step)) &&
