breaks: an inline step holds no permit while its function cannot run
standsFor: a few broken runs that block a limit for all others
killedBy:
  test: test/app/runtime/limits/functions
  title: is not held by a function that is stuck, and is acquired again after the repair
edits:
  - file: src/app/model/workflow/reducers/advance-function.ts
    text: |-
      if (isBroken(run)) holdBack
    replacement: |-
      if (isBroken(run) && at < 0) holdBack
