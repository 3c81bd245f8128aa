breaks: a wait keeps its past date when a new handler makes the run order its outcomes again
standsFor: a late approval that is paid, because of a deploy at the wrong moment
killedBy:
  test: test/app/runtime/workflows/delays/late-signals
  title: a wait for a past date takes no late signal after a deploy has added a handler
edits:
  - file: src/app/model/workflow/reducers/inbox.ts
    text: |-
      step.expiredAt = pastDateLimit ?? dueAt
    replacement: |-
      step.expiredAt = Math.max(pastDateLimit ?? dueAt, dueAt)
