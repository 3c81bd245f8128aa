breaks: a value read from disk is cached only if the key was not written meanwhile
standsFor: a stale value in the cache
killedBy:
  test: test/store/storage/state-rules
  title: a read that began before a write does not put the older value into the cache
edits:
  - file: src/store/storage/state/state-store.ts
    text: |-
      if (!pending.isStale && !lookups[index]!.isHistorical) this.#cache.set(pending.storage, pending.key, each)
    replacement: |-
      if (!lookups[index]!.isHistorical) this.#cache.set(pending.storage, pending.key, each)
