breaks: a message stays pending until its receiver has answered
standsFor: a payment that is lost when its first attempt fails
killedBy:
  test: test/app/runtime/entities/commit-faults
  title: a message is sent again if the host of its receiver crashes before it commits
edits:
  - file: src/app/runtime/owner/outbox.ts
    text: |-
      if (reply.type === 'outcomes' && reply.outcomes.every(settle)) return void this.#receivers.delete(name)
    replacement: |-
      if (reply.type === 'failure' && reply.mayHaveRun === true) this.settle(messages[0]!, {})
          if (reply.type === 'outcomes' && reply.outcomes.every(settle)) return void this.#receivers.delete(name)
