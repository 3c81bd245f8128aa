breaks: the cache holds only executions whose turns are all committed
standsFor: a function that continues from a turn that its run has refused
killedBy:
  test: test/app/runtime/workflows/recovery
  title: is not resumed from a turn that was never committed
edits:
  - file: src/app/runtime/worker/functions/function-job.ts
    text: |-
      this.#end(areTurnsAccepted && reply.isSuspended === true)
    replacement: |-
      this.#end(!areTurnsAccepted || reply.isSuspended === true)
