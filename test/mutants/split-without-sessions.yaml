breaks: both ranges keep the session table after a split
standsFor: a retry that is executed again by the range that now has its keys
killedBy:
  test: test/store/kv/state-machine
  title: gives the child all sessions, including the outcome of the split
edits:
  - file: src/store/kv/state-machine.ts
    text: |-
      return { bookkeeping, childSessions: this.#sessions.clone(), childTransactions }
    replacement: |-
      return { bookkeeping, childSessions: new SessionTable(bookkeeping.expiryThreshold), childTransactions }
