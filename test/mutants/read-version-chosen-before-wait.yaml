breaks: a linearizable read picks its version after it has waited for locks
standsFor: a read that misses an acknowledged commit
killedBy:
  test: test/sim/transactions/protocol
  title: shows a waiting read a commit above the clock at which it arrived
edits:
  - file: src/store/replicas/requests/transactions/lock-waits.ts
    text: |-
      const { request } = read
    replacement: |-
      const { request } = read
          const arrivedAt = replica.clock
  - file: src/store/replicas/requests/transactions/lock-waits.ts
    text: |-
      return this.#maybeWait(replica, read, { kind: 'read', priority, at, resume: () => resume({ ...read, at }) })
    replacement: |-
      return this.#maybeWait(replica, read, { kind: 'read', priority, at, resume: () => resume({ ...read, at: at ?? arrivedAt }) })
