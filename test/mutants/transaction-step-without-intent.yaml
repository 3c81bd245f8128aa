breaks: a transaction step commits only while its intent row exists
standsFor: a marker for finished steps, after whose deletion a zombie worker repeats the writes
killedBy:
  test: test/app/runtime/workflows/transactions
  title: writes nothing once the step has completed, and the function has continued as new
edits:
  - file: src/app/runtime/worker/functions/transaction-step.ts
    text: if (intent === undefined)
    replacement: if (intent === null)
