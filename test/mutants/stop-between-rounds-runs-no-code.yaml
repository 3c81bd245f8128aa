breaks: a cancel between two rounds unwinds the function
standsFor: a run that is cancelled while its next round waits for a slot, and skips its cleanup
killedBy:
  simulation: functions
  seed: 1
edits:
  - file: src/app/model/workflow/reducers/advance.ts
    text: |-
      spansRounds ? hasTakenTurn(run.function) : !needsFirstTurn
    replacement: |-
      !needsFirstTurn
