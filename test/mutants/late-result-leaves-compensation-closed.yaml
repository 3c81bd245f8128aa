breaks: a success that follows its compensation makes the run stuck
standsFor: a charge that lands after its refund, unnoticed
killedBy:
  test: test/app/runtime/graphs/late-results
  title: reopens a run that has already compensated, until a retry
edits:
  - file: src/app/model/workflow/steps/compensation.ts
    text: |-
      compensation.missedLateResult = true
    replacement: |-
      delete compensation.missedLateResult
