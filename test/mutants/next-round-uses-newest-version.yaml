breaks: a run keeps its version when it continues as new
standsFor: a subscription whose euros are billed as cents
killedBy:
  simulation: releases
  seed: 2
edits:
  - file: src/app/model/workflow/effects/function-effects.ts
    text: |-
      version: run.version, target: mainStepOf(run).spec.target
    replacement: |-
      version: definition.workflowVersion!, target: `${definition.type}()@${definition.workflowVersion}`
