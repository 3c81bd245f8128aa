breaks: a handler that is running when the function returns still finishes
standsFor: an acknowledged signal whose work is silently left half done
killedBy:
  test: test/app/runtime/workflows/inbox
  title: finishes after the return, and can take a lock with a condition
edits:
  - file: src/app/runtime/worker/functions/execution.ts
    text: |-
      this.handlers.running > 0 ||
    replacement: |-
      this.handlers.running < 0 ||
