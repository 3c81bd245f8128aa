breaks: an owner counts sweeps instead of time
standsFor: players who are disconnected because the host was paused
killedBy:
  test: test/app/runtime/entities/presence
  title: disconnects nobody if the only host is paused for longer than a lease
edits:
  - file: src/app/runtime/owner/presence/sweeper.ts
    text: |-
      this.#stopTimer ??= every(this.#ports.clock, SWEEP_MS, () => this.#sweep())
    replacement: |-
      let sweptMs = this.#ports.clock.monotonicMs()
          this.#stopTimer ??= every(this.#ports.clock, SWEEP_MS, () => {
            for (; sweptMs + SWEEP_MS <= this.#ports.clock.monotonicMs() + 1; sweptMs += SWEEP_MS) this.#sweep()
          })
