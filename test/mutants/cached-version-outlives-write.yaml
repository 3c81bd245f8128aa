breaks: a write replaces or removes the cached version of its key
standsFor: a stale value from disk
killedBy:
  test: test/store/storage/state-rules
  title: does not keep the cached version of a key that is overwritten with a small value
edits:
  - file: src/store/storage/state/tiered-cache.ts
    text: |-
      if (!isLarge) return this.#versions.delete(storage, key)
    replacement: |-
      if (!isLarge) return
