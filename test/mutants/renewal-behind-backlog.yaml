breaks: a renewal overtakes the other calls of its client
standsFor: a busy holder that loses its lock
killedBy:
  test: test/sim/client/locks
  title: is renewed ahead of a backlog of guarded writes
edits:
  - file: src/client/locks/claim.ts
    text: |-
      return (await this.#putIf([this.#isHeld], { ...call, isUrgent: true })) !== null
    replacement: |-
      return (await this.#putIf([this.#isHeld], { ...call, isUrgent: false })) !== null
