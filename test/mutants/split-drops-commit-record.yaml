breaks: a commit record follows its anchor through a split
standsFor: a committed part that is rolled back
killedBy:
  test: test/sim/transactions/protocol
  title: moves a commit record with its anchor, and refuses a push that the split has overtaken
edits:
  - file: src/store/kv/state-machine.ts
    text: |-
      this.#transactions = this.#transactions.within(parent.span)
    replacement: |-
      for (const { version } of childTransactions.commits.values()) childTransactions.delete(version)
          this.#transactions = this.#transactions.within(parent.span)
