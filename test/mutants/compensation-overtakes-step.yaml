breaks: compensations start only once no step is running
standsFor: a refund that overtakes its charge
edits:
  - file: src/app/model/workflow/advance.ts
    text: |-
      const awaitsTasks = run.parent !== undefined || compensationsOf(run).length > 0
    replacement: |-
      const awaitsTasks = run.parent !== undefined
