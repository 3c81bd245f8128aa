breaks: a run that was started by its definition waits for that version after a rollback
standsFor: a caller who gets the result of the version before its own
killedBy:
  simulation: releases
  seed: 11
edits:
  - file: src/app/model/workflow/effects/version-changes.ts
    text: |-
      !run.acceptsAnyVersion ||
    replacement: |-
      run.input !== undefined || run.parent !== undefined ||
