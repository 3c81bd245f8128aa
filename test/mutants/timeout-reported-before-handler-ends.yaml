breaks: an attempt ends only when its handler does
standsFor: a refund that overtakes a charge which has timed out
killedBy:
  test: test/app/runtime/graphs/late-results
  title: is waited for after its timeout
edits:
  - file: src/app/runtime/worker/task-job.ts
    text: |-
      this.#signalHandler(fault.error)
    replacement: |-
      this.#signalHandler(fault.error); this.#end({ error: fault.error })
