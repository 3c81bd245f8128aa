breaks: a replica answers a watcher only if it has reached the watcher's position
standsFor: events from the past after a partition (etcd 15271)
killedBy:
  test: test/sim/transactions/protocol
  title: is not answered by a replica that has not reached its position
edits:
  - file: src/store/replicas/requests/changes/watches.ts
    text: |2
          if (replica.clock < after) return this.#unavailable(poll, `has not reached version ${after}`)
    replacement: ''
  - file: src/store/replicas/requests/changes/watches.ts
    text: |-
      replica.clock >= needed
    replacement: |-
      replica.clock >= 0
