import type { OpenStep } from './open-steps.js'
import type { Scope, Scopes } from './scopes.js'
import { StepPromise } from './step-promise.js'
import type { RaceWatcher } from './surroundings.js'

const ADVICE =
  "write ctx.race(() => ctx.waitForSignal(name), () => …), which cancels the loser, or ctx.waitForSignal(name, { timeout: '1h' })"

interface Race {
  /** `Promise.race` or `Promise.any`. */
  readonly method: string
  readonly scope: Scope
  /** The entrants that have not settled, apart from steps, for which `OpenSteps` knows that. */
  readonly entrants: Set<unknown>
}

interface DecidedRace extends Race {
  /** The waits that were open when the race was decided. */
  readonly waits: readonly OpenStep[]
}

/**
 * Finds a wait for a signal that has lost a native race. Unlike `ctx.race`, that cancels nothing, so the wait would swallow
 * the next signal. It is harmless if, within the same turn, the function ends, awaits the loser, or races it again.
 *
 * JavaScript does not tell what a promise is waiting for. So a loser that is not a step itself, such as the call of an
 * async function, stands for all the waits that are open in the race's scope.
 */
export class NativeRaces implements RaceWatcher {
  readonly #scopes: Scopes
  readonly #openWaits: () => OpenStep[]
  readonly #undecided = new Set<Race>()
  /** The races that the current turn has decided. */
  readonly #decided: DecidedRace[] = []
  /** How many races each wait has lost as an entrant. */
  readonly #losses = new WeakMap<StepPromise, number>()

  constructor(scopes: Scopes, openWaits: () => OpenStep[]) {
    this.#scopes = scopes
    this.#openWaits = openWaits
  }

  /** Calls `combine`, which is the native method, and returns its promise. */
  start(method: string, iterable: Iterable<unknown>, combine: (entrants: Iterable<unknown>) => unknown): unknown {
    const race: Race = { method, scope: this.#scopes.current, entrants: new Set() }
    const outcome = combine(noting(iterable, race.entrants)) as Promise<unknown>
    const decide = () => this.#decide(race)
    this.#undecided.add(race)
    outcome.then(decide, decide)
    return outcome
  }

  /** Must be called at the end of each turn. Describes a wait that is left over from a race, if there is one. */
  takeProblem(): string | undefined {
    for (const race of this.#decided.splice(0)) {
      const stillOpen = new Set(this.#openWaits())
      const wait = race.waits.find((each) => stillOpen.has(each) && this.#hasLost(each, race))
      if (wait !== undefined)
        return `the wait for ${wait.spec.target} is still open after ${race.method} has ended, and would swallow the next signal; ${ADVICE}`
    }
    return undefined
  }

  #decide(race: Race): void {
    const waits = this.#openWaits()
    this.#undecided.delete(race)
    if (waits.length > 0) this.#decided.push({ ...race, waits })
    for (const { promise } of waits)
      if (race.entrants.has(promise)) this.#losses.set(promise, (this.#losses.get(promise) ?? 0) + 1)
  }

  #hasLost({ promise, scope }: OpenStep, race: Race): boolean {
    if (race.entrants.has(promise)) return promise.readers <= this.#losses.get(promise)!
    const isInScope = race.scope.enclosing.every((branch) => scope.enclosing.includes(branch))
    const isRacedAgain = (loser: unknown) => this.#undecided.values().some(({ entrants }) => entrants.has(loser))
    return isInScope && race.entrants.values().some((each) => !(each instanceof StepPromise) && !isRacedAgain(each))
  }
}

/** Passes the entrants on as lazily as the native method reads them, and keeps the pending promises in `pending`. */
function* noting(entrants: Iterable<unknown>, pending: Set<unknown>): Generator<unknown> {
  for (const entrant of entrants) {
    if (entrant instanceof Promise) pending.add(entrant)
    if (entrant instanceof Promise && !(entrant instanceof StepPromise)) {
      const remove = () => pending.delete(entrant)
      entrant.then(remove, remove)
    }
    yield entrant
  }
}
