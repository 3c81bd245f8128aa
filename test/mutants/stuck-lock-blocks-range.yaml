breaks: a request behind an old lock holds nobody back
standsFor: a backup that stops all transactions of a range
killedBy:
  test: test/sim/transactions/protocol
  title: lets a scan behind a lock hold back only prepares, and only for a second
edits:
  - file: src/store/replicas/requests/transactions/lock-queue.ts
    text: |-
      return lock !== null && this.#deps.resolver.ageMs(lock) > STUCK_MS ? null : { kind: 'waiter', waiter, lock }
    replacement: |-
      return lock !== null && this.#deps.resolver.ageMs(lock) > 100 * STUCK_MS ? null : { kind: 'waiter', waiter, lock }
