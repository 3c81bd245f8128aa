breaks: a turn that has asked for steps is never withdrawn
standsFor: a retry that goes on as if nothing had been refunded
edits:
  - file: src/app/runtime/worker/functions/replay.ts
    text: |-
      if (delivery!.steps.length > 0) return null
    replacement: |-
      if (delivery === undefined) return null
  - file: src/app/model/workflow/functions/reducers.ts
    text: |-
      node.status !== 'completed' && askedForNothing &&
    replacement: |-
      node.status !== 'completed' && (askedForNothing || node.count > 0) &&
