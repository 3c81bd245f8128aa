breaks: no inline step starts before the turn that asked for it is committed
standsFor: a charge that a cancellation does not know of
simulation: functions
quickSeed: 1
edits:
  - file: src/app/runtime/drivers/runs/driver.ts
    text: |-
      this.#afterConfirmation(() => respond({ type: 'outcomes', outcomes }))
    replacement: |-
      respond({ type: 'outcomes', outcomes })
