breaks: a cached execution belongs to one round
standsFor: a new round that continues the function of the old one
killedBy:
  test: test/app/runtime/workflows/recovery
  title: is not resumed from an earlier round
edits:
  - file: src/app/runtime/worker/functions/function-job.ts
    text: |-
      ${spec.jobId.startedAt}.${this.#start.round}`
    replacement: |-
      ${spec.jobId.startedAt}`
