breaks: after a loss in the change log, the GC threshold is raised until it has passed the loss
standsFor: a watcher that skips lost changes
simulation: transactions
edits:
  - file: src/store/replicas/node/state/lost-outcomes.ts
    text: |2
            this.#heldBack.set(replica, target)
    replacement: ''
