breaks: a commit record follows its anchor through a split
standsFor: a committed part that is rolled back
simulation: transactions
edits:
  - file: src/store/kv/state-machine.ts
    text: |-
      this.#transactions = this.#transactions.within(parent.span)
    replacement: |-
      for (const { version } of childTransactions.commits.values()) childTransactions.delete(version)
          this.#transactions = this.#transactions.within(parent.span)
