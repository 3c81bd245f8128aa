breaks: a write waits for as long as a reservation is renewed
standsFor: a transaction of over a second that never commits
killedBy:
  test: test/sim/client/transaction-mistakes
  title: points at its own callback if that writes a key that it has read
edits:
  - file: src/store/replicas/requests/transactions/lock-queue.ts
    text: |-
      const blocker = this.#isAnswerKnown(waiter) ? null
    replacement: |-
      const blocker = this.#isAnswerKnown(waiter) || (this.#waiters.get(waiter) === RESERVATION && waiter.kind === 'write' && nowMs - waiter.sinceMs > 1_000) ? null
