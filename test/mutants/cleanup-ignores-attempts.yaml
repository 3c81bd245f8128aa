breaks: the time for which a step has run counts toward cleanupTimeout
standsFor: a cancelled run that goes on with its steps for ever
killedBy:
  test: test/app/runtime/workflows/delays/cleanup
  title: if it runs tasks in a loop
edits:
  - file: src/app/model/workflow/reducers/reducers.ts
    text: |-
      countAttempt(run, event)
    replacement: |-
      countAttempt(run, { at: event.at })
