breaks: a turn is withdrawn only if the rest of the journal replays without it
standsFor: a retry that leaves a journal which no code can replay
killedBy:
  test: test/app/runtime/workflows/failures
  title: is not taken back if it is thrown after a later step that depends on it
edits:
  - file: src/app/runtime/worker/functions/replay.ts
    text: |-
      return trial.fault === null ? { step, withdraws } : null
    replacement: |-
      return trial.fault === null || others.length > 0 ? { step, withdraws } : null
