breaks: a round that returns in its first turn is first offered the signals that have come meanwhile
standsFor: a result that lacks an acknowledged signal
killedBy:
  simulation: functions
  seed: 3
edits:
  - file: src/app/model/workflow/reducers/inbox.ts
    text: |-
      if (round === 0 ||
    replacement: |-
      if (round >= 0 ||
