breaks: a task is dispatched only after the step that scheduled it is committed
standsFor: side effects of a run that was never started
killedBy:
  test: test/app/runtime/graphs/owner-faults
  title: a task does not start before the step that schedules it is committed
edits:
  - file: src/app/runtime/drivers/runs/driver.ts
    text: |-
      this.#afterConfirmation(() => {
              for (const attempt of fresh) this.#dispatcher.queueOf(attempt).push(attempt)
            })
    replacement: |-
      this.#confirmedAtMs = this.#nowMs()
            for (const attempt of fresh) this.#dispatcher.queueOf(attempt).push(attempt)
