breaks: a tombstone is deleted together with all records that it shadows, or after their deletion is synced
standsFor: a deleted key that returns after a power cut
killedBy:
  test: test/sim/ranges/gc
  title: does not resurrect a deleted key if the power fails immediately afterwards (seed 3)
edits:
  - file: src/store/storage/state/gc-pass.ts
    text: |-
      const isSafe = this.#tombstone !== null && !this.#hasEarlierDeletes && !this.#deps.isUnsynced(this.#key!)
    replacement: |-
      const isSafe = this.#tombstone !== null && !this.#deps.isUnsynced(this.#key!)
