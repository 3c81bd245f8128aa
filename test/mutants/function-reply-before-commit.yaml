breaks: no inline step starts before the turn that asked for it is committed
standsFor: a charge that a cancellation does not know of
killedBy:
  test: test/app/runtime/workflows/steps
  title: costs one commit, and the start of the function shares the store write of the start of the run
edits:
  - file: src/app/runtime/drivers/runs/driver.ts
    text: |-
      this.#afterConfirmation(() => respond({ type: 'outcomes', outcomes }))
    replacement: |-
      respond({ type: 'outcomes', outcomes })
