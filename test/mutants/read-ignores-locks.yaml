breaks: a read waits for write locks
standsFor: a read that misses an acknowledged commit
killedBy:
  test: test/sim/transactions/protocol
  title: makes reads of a prepared key wait, and writes it at the version of the commit
edits:
  - file: src/store/replicas/requests/reads/read-executor.ts
    text: |-
      if (this.#deps.maybeDelay(replica, read)) return
    replacement: |-
      if (request.weak !== undefined && this.#deps.maybeDelay(replica, read)) return
