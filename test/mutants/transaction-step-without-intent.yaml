breaks: a transaction step commits only while its intent row exists
standsFor: a marker for finished steps, after whose deletion a zombie worker repeats the writes
edits:
  - file: src/app/runtime/worker/functions/transaction-step.ts
    text: if (intent === undefined)
    replacement: if (intent === null)
