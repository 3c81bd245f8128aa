breaks: an expiry holds back new locks on its key
standsFor: a dead worker that stays registered while transactions scan the registry
killedBy:
  test: test/sim/transactions/protocol
  title: shares no read lock on a key that is waiting to expire
edits:
  - file: src/store/replicas/requests/ttl/expirer.ts
    text: |-
      if (remaining.length > 0 && isCurrent(range)) this.#deleteWhenUnlocked(range.replica, remaining)
    replacement: |-
      if (remaining.length < 0 && isCurrent(range)) this.#deleteWhenUnlocked(range.replica, remaining)
