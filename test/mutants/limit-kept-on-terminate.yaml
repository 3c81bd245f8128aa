breaks: a run that has ended holds no permit
standsFor: a terminated run that blocks its limit for ever
killedBy:
  test: test/app/runtime/limits/limits
  title: is released by a run that is terminated
edits:
  - file: src/app/model/workflow/state/permit-state.ts
    text: |-
      if (number === undefined) return !isFinished(run.status)
    replacement: |-
      if (number === undefined) return !isFinished(run.status) || run.status === 'terminated'
