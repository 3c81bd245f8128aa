breaks: a cached execution belongs to one round
standsFor: a new round that continues the function of the old one
edits:
  - file: src/app/runtime/worker/functions/function-job.ts
    text: |-
      ${job.jobId.startedAt}.${this.#start.round}`
    replacement: |-
      ${job.jobId.startedAt}`
