breaks: a withdrawal discards a cached execution
standsFor: a retried step whose failure is thrown again
edits:
  - file: src/app/runtime/worker/functions/journaled-execution.ts
    text: |-
      this.entries > 0 && missed.some(isWithdrawal)
    replacement: |-
      this.entries < 0 && missed.some(isWithdrawal)
