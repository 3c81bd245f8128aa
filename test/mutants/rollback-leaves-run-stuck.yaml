breaks: a replay that succeeds heals a run that has diverged
standsFor: subscriptions that stay stuck after the rollback, until somebody retries them
killedBy:
  test: test/app/runtime/workflows/open-runs
  title: is counted, listed and stuck with the difference, and a rollback heals it
edits:
  - file: src/app/model/workflow/jobs/replay-results.ts
    text: |-
      ...healing(run),
    replacement: |-
      ...healing(run).slice(0, 0),
