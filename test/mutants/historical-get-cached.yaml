breaks: a get at an old version does not fill the cache
standsFor: a replica that applies entries to old values
killedBy:
  test: test/sim/transactions/protocol
  title: at an old version neither use nor fill the cache
edits:
  - file: src/store/storage/state/state-store.ts
    text: |-
      if (!pending.isStale && !lookups[index]!.isHistorical) this.#cache.set(pending.storage, pending.key, each)
    replacement: |-
      if (!pending.isStale && true) this.#cache.set(pending.storage, pending.key, each)
