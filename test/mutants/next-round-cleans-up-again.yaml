breaks: no cleanup runs twice
standsFor: a function that swallows its cancel, and releases its lock in two rounds
killedBy:
  simulation: functions
  seed: 12
edits:
  - file: src/app/model/workflow/reducers/cancellation.ts
    text: |-
      steps.some(isCleanup)
    replacement: |-
      steps.some(() => false)
