breaks: a new owner wakes the function jobs that it adopts
standsFor: a result that is not delivered while an inline step runs
simulation: functions
edits:
  - file: src/app/runtime/drivers/runs/driver.ts
    text: |-
      if (queued.wakeups !== undefined) this.#wake(worker, queued)
    replacement: ''
