interface HeldJob {
  run(): Promise<void>
}

/**
 * Keeps the attempts that a worker had accepted before its app was paused from calling their handlers. They stay on the
 * worker, because only there is it known that they have not begun.
 */
export class PauseGate {
  readonly #pause: { readonly isPaused: boolean }
  readonly #held = new Set<HeldJob>()

  constructor(pause: { readonly isPaused: boolean }) {
    this.#pause = pause
  }

  get isClosed(): boolean {
    return this.#pause.isPaused
  }

  hold(job: HeldJob): void {
    this.#held.add(job)
  }

  forget(job: HeldJob): void {
    this.#held.delete(job)
  }

  /** Runs the held jobs if the app has been resumed. */
  tick(): void {
    if (this.isClosed) return
    for (const job of [...this.#held]) {
      this.#held.delete(job)
      void job.run()
    }
  }
}
