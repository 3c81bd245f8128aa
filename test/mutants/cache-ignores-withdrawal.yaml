breaks: a withdrawal discards a cached execution
standsFor: a retried step whose failure is thrown again
killedBy:
  test: test/app/runtime/workflows/recovery
  title: is not resumed with a failure that another worker has withdrawn
edits:
  - file: src/app/runtime/worker/functions/journaled-execution.ts
    text: |-
      this.entries > 0 && missed.some(isWithdrawal)
    replacement: |-
      this.entries < 0 && missed.some(isWithdrawal)
