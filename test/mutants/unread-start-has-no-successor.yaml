breaks: the unread signal of a start with reuseId goes to a successor
standsFor: a debounce that loses what comes during its last step
killedBy:
  simulation: functions
  seed: 38
edits:
  - file: src/app/model/workflow/state/unread-signals.ts
    text: |-
      if (run.hasNoSuccessor || stopOf(run)?.status === 'cancelled') return false
    replacement: |-
      if (run.hasNoSuccessor || stopOf(run)?.status !== 'cancelled') return false
