import type { Clock } from '../../../common/base/ports.js'
import type { ReleaseSource } from '../ports.js'
import type { Child } from './child-process.js'

/** A release that is not activated within this time has been refused, and its timers should not go on running. */
const KEEP_MS = 3_000

/**
 * Keeps the process that has checked a release, so that it can become that release's first host. A save in
 * `holdfast dev` then loads the app once instead of twice.
 *
 * The process is kept only if it is just as a new host would be. A replayed run, a `migrate` hook, a changed variable
 * or `--inspect` rules that out.
 */
export class CheckedProcess {
  readonly #clock: Clock
  #kept: { readonly child: Child; readonly key: string; readonly cancelTimer: () => void } | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  keep(child: Child, source: ReleaseSource): void {
    this.discard()
    const cancelTimer = this.#clock.setTimer(KEEP_MS, () => this.discard())
    this.#kept = { child, key: releaseKeyOf(source), cancelTimer }
    void child.exited.then(() => {
      if (this.#kept?.child === child) this.#remove()
    })
  }

  /** Returns the process if it has loaded this release with these variables. */
  take(source: ReleaseSource): Child | undefined {
    return this.#kept?.key === releaseKeyOf(source) ? this.#remove() : undefined
  }

  discard(): void {
    this.#remove()?.kill('was checked')
  }

  #remove(): Child | undefined {
    const kept = this.#kept
    this.#kept = null
    kept?.cancelTimer()
    return kept?.child
  }
}

function releaseKeyOf({ app, release, sha256, env }: ReleaseSource): string {
  return JSON.stringify([app, release, sha256, env])
}
