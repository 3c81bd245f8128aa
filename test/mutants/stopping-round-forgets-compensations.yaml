breaks: a stopping run keeps its compensations in later rounds
standsFor: a charge that succeeds during a cancel, and is never refunded
killedBy:
  simulation: functions
  seed: 1
edits:
  - file: src/app/model/workflow/reducers/function-reducers.ts
    text: |-
      state.unwinding !== undefined && belongsToCompensation
    replacement: |-
      false
