breaks: a run that has ended holds no permit
standsFor: a terminated run that blocks its limit for ever
edits:
  - file: src/app/model/workflow/permit-state.ts
    text: |-
      if (number === undefined) return !isFinished(run.status)
    replacement: |-
      if (number === undefined) return !isFinished(run.status) || run.status === 'terminated'
