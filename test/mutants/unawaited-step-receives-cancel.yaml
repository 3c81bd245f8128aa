breaks: a cancel counts as received only if the function awaits the step that it has rejected
standsFor: a run with an unawaited sleep, whose catch block never hears of its cancel
killedBy:
  simulation: functions
  seed: 54
edits:
  - file: src/app/runtime/worker/functions/execution.ts
    text: |-
      this.#stoppedSteps.some((step) => step.hasPassedOnRejection)
    replacement: |-
      this.#stoppedSteps.length > 0
