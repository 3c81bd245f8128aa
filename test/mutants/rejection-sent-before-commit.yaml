breaks: no reply, not even a rejection, is sent before the state that it depends on is committed
standsFor: a player told "not your turn" because of a bet that was never committed
killedBy:
  test: test/app/runtime/entities/commit-faults
  title: a rejection is not sent before it is committed
edits:
  - file: src/app/runtime/owner/calls/serve-calls.ts
    text: |-
      const isHeld = shard.driver?.maybeHoldReply?.(activation, batch, reply)
    replacement: |-
      const isRejection = (outcome: Uint8Array) => Buffer.from(outcome).includes('rejected')
        if (outcomes.every(isRejection)) return respond({ type: 'outcomes', outcomes })
        const isHeld = shard.driver?.maybeHoldReply?.(activation, batch, reply)
