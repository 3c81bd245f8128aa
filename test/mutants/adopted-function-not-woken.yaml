breaks: a new owner wakes the function jobs that it adopts
standsFor: a result that is not delivered while an inline step runs
killedBy:
  test: test/app/runtime/workflows/recovery
  title: is replaced gets an outcome that the old owner could not tell its worker about
edits:
  - file: src/app/runtime/worker/worker.ts
    text: |-
      this.#jobs.get(name)?.wake?.()
    replacement: ''
