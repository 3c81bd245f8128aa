breaks: old records are deleted even if writes never pause
standsFor: a disk that fills with garbage under sustained writes
killedBy:
  test: test/store/storage/gc
  title: makes progress even if constant writes keep LevelDB busy
edits:
  - file: src/store/storage/state/delete-scheduler.ts
    text: |-
      this.#removeWhenReady(
              { keys, done, canDelete, requestedAtMs: this.#clock.monotonicMs() },
              release,
              BUSY_ATTEMPTS_MAX,
            )
    replacement: |-
      if (!this.#db.isBusy) return this.#remove({ keys, done, canDelete, requestedAtMs: 0 }, release)
            release()
            this.schedule(BUSY_RETRY_MS, () => this.remove(keys, done, canDelete))
