breaks: a split hands locks to the new range
standsFor: a committed part that is never written
killedBy:
  test: test/sim/transactions/protocol
  title: keeps locks through splits and a restart, and resolves every part
edits:
  - file: src/store/kv/state-machine.ts
    text: |-
      const childTransactions = this.#transactions.within(child.span)
    replacement: |-
      const childTransactions = new TransactionTable([])
