import { describeUnfitRunner, whyCannotHost, whyTooOld } from '../deploy/library-version.js'
import type { AppState } from './app-state.js'
import type { RunnerPorts } from './ports.js'
import type { RunnerOptions } from './types.js'

/** Follows whether this runner's version lets it start the hosts of each app, and says so in the log when it does not. */
export class HostingCheck {
  /** See `RunnerHeartbeat.isReplaced`. */
  isReplaced = false
  readonly #ports: RunnerPorts
  readonly #options: RunnerOptions
  readonly #onError: (error: unknown) => void
  /** The last problem of each app, so that it is logged once. */
  readonly #problems = new Map<AppState, string | null>()
  /** The apps whose needs could not be read. */
  readonly #failed = new Set<AppState>()

  constructor(ports: RunnerPorts, options: RunnerOptions, onError: (error: unknown) => void) {
    this.#ports = ports
    this.#options = options
    this.#onError = onError
  }

  /** Call this whenever the app's rows have changed. */
  update(state: AppState): void {
    this.#failed.delete(state)
    state.refreshNeeds().then(
      () => this.#logIfNew(state),
      (error: unknown) => {
        this.#failed.add(state)
        this.#onError(error)
      },
    )
  }

  tick(): void {
    for (const state of [...this.#failed]) this.update(state)
    try {
      const wasReplaced = this.isReplaced
      this.isReplaced = this.#ports.isReplaced?.() ?? false
      if (this.isReplaced !== wasReplaced) for (const state of this.#problems.keys()) this.#logIfNew(state)
    } catch (error) {
      this.#onError(error)
    }
  }

  /** A runner whose files were replaced stays ready, because that happens to all machines at once, and its hosts still serve. */
  whyNotReady({ needs }: AppState): string | null {
    if (needs === null) return "the runner has not read the app's release yet"
    const problem = whyTooOld(this.#options, needs)
    return problem === null ? null : `the runner is too old for the app: ${problem}`
  }

  #logIfNew(state: AppState): void {
    const problem = state.needs && whyCannotHost({ ...this.#options, isReplaced: this.isReplaced }, state.needs)
    if (problem !== null && problem !== this.#problems.get(state))
      this.#ports.logger.log('error', describeUnfitRunner(this.#options.name, state.app, problem))
    this.#problems.set(state, problem)
  }
}
