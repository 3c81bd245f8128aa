/**
 * Knows which promises of a workflow function have no handler, such as that of a helper which lacks its `await`. Node.js
 * knows that too, but reports it after the turn, at a moment that depends on real time.
 *
 * It uses V8's promise hooks during turns. A promise has a handler once it is the parent of another, because `then`,
 * `await` and the combinators all derive one.
 */
// Deno has `promiseHooks` only in the default export.
import v8 from 'node:v8'
import { sharedSwitch } from '../../base/shared-switch.js'
import { currentTurn } from './globals.js'
import { isCancellation } from './handlers.js'
import type { PromiseWatcher } from './surroundings.js'

type AnyPromise = Promise<unknown>

/** A chain of causes may be circular. */
const CAUSE_DEPTH_MAX = 10

export class UnhandledPromises implements PromiseWatcher {
  /** Turns the hooks on, and returns a function that turns them off. */
  readonly watch = holdHooks
  /** The errors of the steps whose failures must be handled. */
  readonly #failures = new Set<unknown>()
  /** The one that the current turn has delivered, if any. */
  #delivered: { readonly error: unknown } | undefined
  readonly #handled = new WeakSet<AnyPromise>()
  /** The pending promises that have no handler, apart from those that are only the end of one, as after `catch`. */
  readonly #floating = new Set<AnyPromise>()
  /** The promises that have settled without a handler since the last `maybeInspect`. */
  readonly #settled = new Set<AnyPromise>()
  /** The promises that one of `#failures` has rejected, and that still have no handler. */
  readonly #rejected = new Map<AnyPromise, unknown>()
  /** The last promise that has given its parent a first handler in the current microtask. */
  #lastChild: { readonly promise: AnyPromise; readonly parent: AnyPromise; readonly wasFloating: boolean } | undefined
  #isInspecting = false

  /** Whether code is still waiting whose failure nothing would notice. */
  get hasFloating(): boolean {
    return this.#floating.size > 0
  }

  /** The errors of steps that have reached a promise without a handler. */
  get failures(): unknown[] {
    return [...this.#rejected.values()]
  }

  beginTurn(): void {
    this.#delivered = undefined
  }

  noteFailure(error: unknown): void {
    this.#failures.add(error)
    this.#delivered = { error }
  }

  /**
   * Returns the failure of a step that an error is, or wraps. A wrapper need not name its `cause` if it is thrown in the
   * turn of that failure, because nothing else has made the code go on.
   */
  failureBehind(error: unknown): { readonly error: unknown } | undefined {
    if (isCancellation(error)) return undefined
    for (let cause = error, depth = 0; depth < CAUSE_DEPTH_MAX; depth++) {
      if (this.#failures.has(cause)) return { error: cause }
      // Reading a field of a step's error may throw.
      cause = Object.getOwnPropertyDescriptor(Object(cause), 'cause')?.value
      if (cause === undefined) break
    }
    return this.#delivered
  }

  /** Notes a derived promise to which a rejection would be passed on. */
  noteFloating(promise: AnyPromise): void {
    this.#floating.add(promise)
  }

  /**
   * Finds out why promises have settled, which only a handler can. Returns whether there were any, in which case the
   * answer takes a microtask. Other errors than those of steps are thrown again, so that Node.js still reports them.
   */
  maybeInspect(): boolean {
    if (this.#settled.size === 0) return false
    this.#isInspecting = true
    for (const promise of this.#settled) {
      void promise.then(undefined, (error: unknown) => {
        const failure = this.failureBehind(error)
        if (failure === undefined) throw error
        this.#rejected.set(promise, failure.error)
      })
    }
    this.#isInspecting = false
    this.#settled.clear()
    return true
  }

  onInit(promise: AnyPromise, parent: AnyPromise | undefined): void {
    this.#lastChild = undefined
    if (this.#isInspecting) return void this.#handled.add(promise)
    if (parent === undefined) return void this.#floating.add(promise)
    if (this.#handled.has(parent)) return
    this.#lastChild = { promise, parent, wasFloating: this.#floating.delete(parent) }
    this.#handled.add(parent)
    this.#settled.delete(parent)
    this.#rejected.delete(parent)
  }

  onSettled(promise: AnyPromise): void {
    // To await a plain value, V8 wraps it in a promise whose parent is the async function's own. That is no handler.
    // Unlike a real child, it settles at once.
    if (this.#lastChild?.promise === promise) {
      const { parent, wasFloating } = this.#lastChild
      this.#handled.delete(parent)
      if (wasFloating) this.#floating.add(parent)
    }
    this.#floating.delete(promise)
    if (this.#failures.size > 0 && !this.#handled.has(promise)) this.#settled.add(promise)
  }

  onMicrotask(): void {
    this.#lastChild = undefined
  }
}

const holdHooks = sharedSwitch('turnPromiseHooks', () => {
  const stop = v8.promiseHooks.createHook({
    init: (promise, parent) => currentTurn()?.promises?.onInit(promise, parent),
    settled: (promise) => currentTurn()?.promises?.onSettled(promise),
    before: () => currentTurn()?.promises?.onMicrotask(),
  })
  return () => stop()
})
