breaks: only the claim that has dispatched a function's job accepts its first report
standsFor: a function that acts on a signal or result that was never committed
edits:
  - file: src/app/model/workflow/functions/reports.ts
    text: report.claimId === claimId
    replacement: claimId !== null
