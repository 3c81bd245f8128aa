breaks: a commit gets a higher version than all its prepares
standsFor: half of a transaction when clocks differ
killedBy:
  test: test/client/routing
  title: a batch over several ranges commits in the range of its first key, after the other has prepared
edits:
  - file: src/client/calls/call-tracker.ts
    text: |-
      return { id, timeoutMs: Math.max(1, remainingMs), seen: this.#highestSeenVersion, session, lowest, order }
    replacement: |-
      return { id, timeoutMs: Math.max(1, remainingMs), seen: call.stepOf !== null && call.body.kind === 'write' ? call.firstSent : this.#highestSeenVersion, session, lowest, order }
