breaks: a resolved commit record is dropped with its range's next entry
standsFor: a home range that stops at 1,000 commits a second
killedBy:
  test: test/sim/transactions/faults-and-limits
  title: gets a burst of batches across four ranges through tables that hold few of them
edits:
  - file: src/store/replicas/loop/store.ts
    text: |2
          this.#components.resolver.beforePropose(replica)
    replacement: ''
