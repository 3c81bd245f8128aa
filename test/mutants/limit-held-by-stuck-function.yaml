breaks: an inline step holds no permit while its function cannot run
standsFor: a few broken runs that block a limit for all others
simulation: workflows
edits:
  - file: src/app/model/workflow/functions/state.ts
    text: |-
      !(hasFailed(own) || own.hasNoWorker)
    replacement: |-
      !(hasFailed(own) && own.hasNoWorker)
