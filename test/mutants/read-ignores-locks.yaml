breaks: a read waits for write locks
standsFor: a read that misses an acknowledged commit
simulation: transactions
quickSeed: 3
edits:
  - file: src/store/replicas/requests/reads/read-executor.ts
    text: |-
      if (this.#deps.maybeDelay(replica, read)) return
    replacement: |-
      if (request.weak !== undefined && this.#deps.maybeDelay(replica, read)) return
