breaks: a round that begins after a cancel gets the signals and updates that came before it
standsFor: a cleanup that lacks the last acknowledged signal
killedBy:
  simulation: functions
  seed: 2
edits:
  - file: src/app/model/workflow/reducers/inbox.ts
    text: |-
      cancellation?.precedesRound === true && signal.at <= cancellation.at
    replacement: |-
      false
  - file: src/app/model/workflow/jobs/function-work.ts
    text: |-
      needsFirstTurn(run.function) || (phase.name === 'active' && ready.length > 0)
    replacement: |-
      phase.name === 'active' && (needsFirstTurn(run.function) || ready.length > 0)
