import { currentTurn } from './globals.js'

type Callback<T> = ((argument: never) => T | PromiseLike<T>) | null | undefined
/** The two callbacks of one call of `then`. */
export type Reaction = Readonly<Record<'fulfilled' | 'rejected', Callback<unknown>>>

/**
 * The promise of a workflow function's step. It settles like a native one, and notes who waits for it. So the runtime
 * can tell when the function is about to lose an outcome, such as a signal that goes to the loser of a `Promise.race`.
 *
 * It relies on three things that the language specifies:
 *
 * - `await` reads a promise's `constructor`, and does not call `then` if that is `Promise`.
 * - The combinators `Promise.race`, `any` and `all` read each promise's `constructor` once, and call `then` once. So
 *   more reads than calls of `then` mean that there was an `await`.
 * - A combinator passes the same callback to all its promises for an outcome that decides it, such as any result in
 *   `race`, or a rejection in `all`. So if another step has called one of our callbacks, that combinator is decided.
 *
 * It sees only direct uses. It cannot see who waits for a derived promise, such as the one that an async function
 * returns.
 */
export class StepPromise extends Promise<unknown> {
  /** The callbacks that the steps of one execution have called. */
  readonly #called: WeakSet<object>
  readonly #settlers: Readonly<Record<keyof Reaction, (argument: unknown) => void>>
  readonly #reactions: Reaction[] = []
  #status: keyof Reaction | undefined
  #constructorReads = 0
  /** How many combinators were already decided when the step ended. */
  #lostRaces = 0

  constructor(called: WeakSet<object>) {
    let settlers!: Record<keyof Reaction, (argument: unknown) => void>
    super((fulfilled, rejected) => {
      settlers = { fulfilled, rejected }
    })
    this.#called = called
    this.#settlers = settlers
    // A step may fail long before it is awaited, which Node.js must not report as an unhandled rejection.
    void this.#subscribe(undefined, () => {})
  }

  // Count the reads of `constructor`, and pose as a native promise, so that `await` does not call `then`.
  static {
    void Object.defineProperty(StepPromise.prototype, 'constructor', {
      get(this: object) {
        if (#constructorReads in this) this.#constructorReads++
        return Promise
      },
    })
  }

  /** Whether an async function has awaited the step itself. */
  get isAwaited(): boolean {
    return this.#constructorReads > this.#reactions.length
  }

  /** Whether any code would run with the step's result, after `await`, `then` or an undecided combinator. */
  get isObserved(): boolean {
    const isWaiting = (reaction: Reaction) => typeof reaction.fulfilled === 'function' && !this.#isDecided(reaction)
    return this.isAwaited || this.#reactions.some(isWaiting)
  }

  /** How many callbacks and combinators would get the step's result, and one more if it is awaited. */
  get readers(): number {
    return this.#reactions.filter(({ fulfilled }) => typeof fulfilled === 'function').length + Number(this.isAwaited)
  }

  /** Whether a rejection is passed on to any code or promise. */
  get isHandled(): boolean {
    return this.isAwaited || this.#reactions.length > 0
  }

  /** Like `isHandled`, but a combinator that was already decided does not count, because it drops the rejection. */
  get hasPassedOnRejection(): boolean {
    const isOnlyInCombinators = !this.isAwaited && this.#reactions.every(({ rejected }) => isAnonymousBuiltIn(rejected))
    return !isOnlyInCombinators || this.#reactions.length > this.#lostRaces
  }

  /** Whether the step's result went unused: it was only passed to races, which other promises had already won. */
  get isIgnored(): boolean {
    const lost = this.#lostRaces
    return lost > 0 && this.#reactions.length === lost && this.#constructorReads === lost
  }

  /** The callbacks of `then`, if nothing else waits for the step. */
  get soleReaction(): Reaction | undefined {
    return this.#reactions.length === 1 && !this.isAwaited ? this.#reactions[0] : undefined
  }

  // biome-ignore lint/suspicious/noThenProperty: It is a promise.
  override then<A = unknown, B = never>(fulfilled?: Callback<A>, rejected?: Callback<B>): Promise<A | B> {
    this.#reactions.push({ fulfilled, rejected })
    this.#noteCalledCallback({ fulfilled, rejected })
    return asContender(noteIfUncaught(this.#subscribe(fulfilled, rejected), rejected), this.#called)
  }

  override finally(action?: (() => void) | null): Promise<unknown> {
    return noteIfUncaught(super.finally(action), undefined)
  }

  settle(status: keyof Reaction, valueOrError: unknown): void {
    this.#lostRaces = this.#reactions.filter((reaction) => this.#isDecided(reaction)).length
    this.#status = status
    for (const reaction of this.#reactions) this.#noteCalledCallback(reaction)
    this.#settlers[status](valueOrError)
  }

  /** Whether the reaction belongs to a combinator that another step has decided. */
  #isDecided(reaction: Reaction): boolean {
    return Object.values(reaction).some((callback) => typeof callback === 'function' && this.#called.has(callback))
  }

  #noteCalledCallback(reaction: Reaction): void {
    const callback = this.#status && reaction[this.#status]
    if (typeof callback === 'function') this.#called.add(callback)
  }

  /** The native `then` reads `constructor` too, which must not count. */
  #subscribe<A, B>(fulfilled: Callback<A>, rejected: Callback<B>): Promise<A | B> {
    const reads = this.#constructorReads
    const derived = super.then<A, B>(fulfilled as never, rejected as never)
    this.#constructorReads = reads
    return derived
  }
}

/** For each contender, the callbacks that the steps of its execution have called. */
const calledByContender = new WeakMap<object, WeakSet<object>>()

const CONTENDER_PROTOTYPE = {
  __proto__: Promise.prototype,
  // biome-ignore lint/suspicious/noThenProperty: It is the prototype of promises.
  then(this: Promise<unknown>, ...callbacks: Callback<unknown>[]): Promise<unknown> {
    const called = calledByContender.get(this)!
    const noting = callbacks.map((callback) => {
      if (typeof callback !== 'function') return undefined
      return (argument: unknown) => {
        called.add(callback)
        return callback(argument as never)
      }
    })
    return asContender(noteIfUncaught(super.then(...noting), callbacks[1]), called)
  },
  finally(this: Promise<unknown>, action: () => void): Promise<unknown> {
    return noteIfUncaught(super.finally(action), undefined)
  },
}

/** The result of `then` or `finally` takes over a rejection, unless there is a callback for that. */
function noteIfUncaught<T>(derived: Promise<T>, rejected: Callback<unknown>): Promise<T> {
  if (typeof rejected !== 'function') currentTurn()?.promises?.noteFloating(derived)
  return derived
}

/**
 * Makes a native promise note the callbacks that it calls, as a step does. A wait can then tell that it has lost a race
 * to this contender, such as a condition or `ctx.sleep(…).then(…)`. Its timing stays the same.
 */
export function asContender<T>(promise: Promise<T>, called: WeakSet<object>): Promise<T> {
  calledByContender.set(promise, called)
  return Object.setPrototypeOf(promise, CONTENDER_PROTOTYPE)
}

/**
 * Whether two reactions come from the same call of `Promise.all`. That passes a different built-in callback for each
 * value, and the same one for all errors.
 */
export function shareOneJoin(a: Reaction | undefined, b: Reaction | undefined): boolean {
  if (a === undefined || b === undefined || a.rejected !== b.rejected || a.fulfilled === b.fulfilled) return false
  return [a.fulfilled, b.fulfilled, a.rejected].every(isAnonymousBuiltIn)
}

function isAnonymousBuiltIn(callback: Callback<unknown>): boolean {
  return typeof callback === 'function' && callback.name === '' && String(callback).endsWith('{ [native code] }')
}
