breaks: a step that is asked for after a cancellation does not run
standsFor: a cancelled run that goes on sending mail
killedBy:
  test: test/app/runtime/workflows/cancellation
  title: cannot go on by catching, and its refused steps are named everywhere
edits:
  - file: src/app/model/workflow/reducers/advance-function.ts
    text: |-
      && !outlastsStop(run, step))
    replacement: |-
      && !outlastsStop(run, step) && step.startedAt !== undefined)
