breaks: a replay that succeeds heals a run that has diverged
standsFor: subscriptions that stay stuck after the rollback, until somebody retries them
killedBy:
  simulation: functions
  seed: 66
edits:
  - file: src/app/model/workflow/jobs/replay-results.ts
    text: |-
      ...healing(run),
    replacement: |-
      ...healing(run).slice(0, 0),
