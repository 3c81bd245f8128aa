breaks: a transaction step fails only once the owner has found no result row
standsFor: a function that is told of a failure, although the transaction has committed
killedBy:
  test: test/app/runtime/workflows/transactions
  title: writes the rows and indexes of a table, or none if a unique index refuses
edits:
  - file: src/app/model/workflow/steps/action.ts
    text: if (e.isDeferral)
    replacement: if (step.kind === 'transaction') step.isInDoubt = false; if (e.isDeferral)
