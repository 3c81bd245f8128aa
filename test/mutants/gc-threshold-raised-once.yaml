breaks: after a loss in the change log, the GC threshold is raised until it has passed the loss
standsFor: a watcher that skips lost changes
killedBy:
  test: test/sim/transactions/protocol
  title: that the only replica has lost stops its range until an operator discards it
edits:
  - file: src/store/replicas/node/state/lost-outcomes.ts
    text: |2
            this.#heldBack.set(replica, target)
    replacement: ''
