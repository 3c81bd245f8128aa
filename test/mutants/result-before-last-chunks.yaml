breaks: a result is reported only after all chunks of its handler are stored
standsFor: an answer that lacks its last words
killedBy:
  test: test/app/runtime/graphs/output
  title: has all chunks once the result is known
edits:
  - file: src/app/runtime/worker/task-job.ts
    text: |-
      this.#output === null || this.#output.isEmpty
    replacement: |-
      this.#output === null || durationMs >= 0
