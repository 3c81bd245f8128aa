import { isAwaitedByRun } from './call-sites.js'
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
  readonly entrants: Set<Promise<unknown>>
}

interface DecidedRace extends Race {
  /** Counts the decided races, from 1. */
  readonly ordinal: number
  /** The waits that were open when the race was decided. */
  readonly waits: readonly OpenStep[]
}

/**
 * Finds a wait for a signal that has lost a native race. Unlike `ctx.race`, that cancels nothing, so the wait would swallow
 * the next signal. It is harmless if, within the same turn, the function ends, awaits the loser, or races it again.
 *
 * JavaScript does not tell what a promise is waiting for. So a loser that is not a step itself, such as the call of an
 * async function, stands for all the waits that are open in the race's scope. For as long as it goes on, it also stands for
 * those that open later, unless the function is certain to await them.
 */
export class NativeRaces implements RaceWatcher {
  readonly #scopes: Scopes
  readonly #openWaits: () => OpenStep[]
  readonly #undecided = new Set<Race>()
  /** The losers that are not steps, that are pending, and that nothing has asked for since their race. */
  readonly #abandoned = new Map<Promise<unknown>, DecidedRace>()
  /** The waits that such a loser may have opened in the current turn. */
  readonly #lateWaits: OpenStep[] = []
  /** The races that the current turn has decided. */
  readonly #decided: DecidedRace[] = []
  /** How many races each wait has lost as an entrant. */
  readonly #losses = new WeakMap<StepPromise, number>()
  #decisions = 0

  constructor(scopes: Scopes, openWaits: () => OpenStep[]) {
    this.#scopes = scopes
    this.#openWaits = openWaits
  }

  /** Calls `combine`, which is the native method, and returns its promise. */
  start(method: string, iterable: Iterable<unknown>, combine: (entrants: Iterable<unknown>) => unknown): unknown {
    const race: Race = { method, scope: this.#scopes.current, entrants: new Set() }
    const outcome = combine(this.#noting(iterable, race.entrants)) as Promise<unknown>
    const decide = () => this.#decide(race)
    this.#undecided.add(race)
    outcome.then(decide, decide)
    return outcome
  }

  /** Returns the number of decided races, if it matters and is certain that the caller belongs to none of their losers. */
  countRacesBefore(): number | undefined {
    return this.#abandoned.size > 0 && isAwaitedByRun() ? this.#decisions : undefined
  }

  /** Must be called by the code that opens the wait. */
  noteWait(wait: OpenStep): void {
    if (this.#abandoned.size > 0 && !isAwaitedByRun()) this.#lateWaits.push(wait)
  }

  /** Must be called at the end of each turn. Describes a wait that is left over from a race, if there is one. */
  takeProblem(): string | undefined {
    const suspects = [
      ...this.#decided.splice(0).flatMap((race) => race.waits.map((wait) => ({ wait, race }))),
      ...this.#lateWaits.splice(0).flatMap((wait) => [...this.#abandoned.values()].map((race) => ({ wait, race }))),
    ]
    if (suspects.length === 0) return undefined
    const stillOpen = new Set(this.#openWaits())
    const lost = suspects.find(({ wait, race }) => stillOpen.has(wait) && this.#hasLost(wait, race))
    if (lost === undefined) return undefined
    return `the wait for ${lost.wait.spec.target} is still open after ${lost.race.method} has ended, and would swallow the next signal; ${ADVICE}`
  }

  #decide(race: Race): void {
    const waits = this.#openWaits()
    this.#undecided.delete(race)
    const decided = { ...race, waits, ordinal: ++this.#decisions }
    if (waits.length > 0) this.#decided.push(decided)
    for (const loser of race.entrants) {
      if (loser instanceof StepPromise) continue
      this.#abandoned.set(loser, decided)
      onRead(loser, () => this.#abandoned.delete(loser))
    }
    for (const { promise } of waits)
      if (race.entrants.has(promise)) this.#losses.set(promise, (this.#losses.get(promise) ?? 0) + 1)
  }

  #hasLost({ promise, scope }: OpenStep, race: DecidedRace): boolean {
    if (race.entrants.has(promise)) return promise.readers <= this.#losses.get(promise)!
    if (race.ordinal <= (scope.racesBefore ?? 0)) return false
    const isInScope = race.scope.enclosing.every((branch) => scope.enclosing.includes(branch))
    const isRacedAgain = (loser: Promise<unknown>) =>
      this.#undecided.values().some(({ entrants }) => entrants.has(loser))
    return isInScope && race.entrants.values().some((each) => this.#abandoned.has(each) && !isRacedAgain(each))
  }

  /** Passes the entrants on as lazily as the native method reads them, and keeps the pending promises in `pending`. */
  *#noting(entrants: Iterable<unknown>, pending: Set<Promise<unknown>>): Generator<unknown> {
    for (const entrant of entrants) {
      if (entrant instanceof Promise) pending.add(entrant)
      if (entrant instanceof Promise && !(entrant instanceof StepPromise)) {
        const remove = () => pending.delete(entrant) && this.#abandoned.delete(entrant)
        entrant.then(remove, remove)
      }
      yield entrant
    }
  }
}

/** The callback of each promise that `onRead` watches. */
const readListeners = new WeakMap<object, () => void>()

/**
 * Calls `listener` when code asks for the promise's value. `await`, `then` and the combinators all read `constructor`.
 * `catch` and `finally` only pass the value on, so it counts who reads their results.
 */
function onRead(promise: Promise<unknown>, listener: () => void): void {
  const isWatched = readListeners.has(promise)
  readListeners.set(promise, listener)
  if (isWatched) return
  const base: Promise<unknown> = Object.getPrototypeOf(promise)
  const notify = () => readListeners.get(promise)!()
  let isPassingOn = false
  const passOn = (method: 'catch' | 'finally') => (callback: () => void) => {
    isPassingOn = true
    const derived: Promise<unknown> = Reflect.apply(base[method], promise, [callback])
    isPassingOn = false
    onRead(derived, notify)
    return derived
  }
  Object.setPrototypeOf(promise, {
    __proto__: base,
    get constructor() {
      if (!isPassingOn) notify()
      return base.constructor
    },
    catch: passOn('catch'),
    finally: passOn('finally'),
  })
}
