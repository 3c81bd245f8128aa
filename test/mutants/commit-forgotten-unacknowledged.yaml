breaks: a commit record stays until its resolves are acknowledged
standsFor: a committed part that is rolled back after a lost message
killedBy:
  test: test/sim/transactions/faults-and-limits
  title: is not aborted by a delayed copy of its commit in the range that was its home before a split
edits:
  - file: src/store/replicas/requests/transactions/resolver.ts
    text: |-
      else {
              this.#markForgettable(replica, record)
    replacement: |-
      if (record.participants.length > 0) {
              this.#markForgettable(replica, record)
