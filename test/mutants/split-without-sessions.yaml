breaks: both ranges keep the session table after a split
standsFor: a retry that is executed again by the range that now has its keys
quickSeed: 1
edits:
  - file: src/store/kv/state-machine.ts
    text: |-
      return { bookkeeping, childSessions: this.#sessions.clone(), childTransactions }
    replacement: |-
      return { bookkeeping, childSessions: new SessionTable(bookkeeping.expiryThreshold), childTransactions }
