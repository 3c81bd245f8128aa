breaks: a handler that is running when the function returns still finishes
standsFor: an acknowledged signal whose work is silently left half done
killedBy:
  simulation: functions
  seed: 5
edits:
  - file: src/app/runtime/worker/functions/execution.ts
    text: |-
      this.handlers.running > 0 ||
    replacement: |-
      this.handlers.running < 0 ||
