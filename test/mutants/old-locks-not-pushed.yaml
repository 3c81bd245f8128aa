breaks: a leader pushes old locks
standsFor: a dead client that blocks keys for ever
killedBy:
  test: test/sim/transactions/protocol
  title: aborts the transaction of a dead client, and refuses its late commit even after a restart
edits:
  - file: src/store/replicas/requests/transactions/resolver.ts
    text: |-
      if (nowMs >= (pushedMs === null ? seenMs + patienceMs : pushedMs + RETRY_MS)) this.#sendPush(lock)
    replacement: |-
      if (nowMs >= (pushedMs === null ? seenMs + patienceMs * 1e6 : pushedMs + RETRY_MS)) this.#sendPush(lock)
