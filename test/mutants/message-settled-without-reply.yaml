breaks: a message stays pending until its receiver has answered
standsFor: a payment that is lost when its first attempt fails
edits:
  - file: src/app/runtime/owner/outbox.ts
    text: |-
      if (reply.type === 'outcomes' && reply.outcomes.every(settle)) return void this.#receivers.delete(name)
    replacement: |-
      if (reply.type === 'failure' && reply.mayHaveRun === true) sender.settleMessage(messages[0]!, {})
          if (reply.type === 'outcomes' && reply.outcomes.every(settle)) return void this.#receivers.delete(name)
