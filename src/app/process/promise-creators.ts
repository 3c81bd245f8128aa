/** Remembers which handler has made a promise, which Node.js does not tell when it reports an unhandled rejection. */
import type { AsyncLocalStorage } from 'node:async_hooks'
// Deno has `promiseHooks` only in the default export.
import v8 from 'node:v8'
import { processWide } from '../../common/base/process-wide.js'
import type { HandlerScope } from '../runtime/base/ports.js'
import { sharedSwitch } from '../runtime/base/shared-switch.js'

/** A subclass adds its private fields to the object that this constructor returns. */
class Target {
  constructor(target: object) {
    // biome-ignore lint/correctness/noConstructorReturn: That is its purpose.
    return target
  }
}

/** A private field is invisible to programs, and far cheaper than an entry in a `WeakMap`. */
class Stamp extends Target {
  readonly #creator: HandlerScope

  constructor(promise: object, creator: HandlerScope) {
    super(promise)
    this.#creator = creator
  }

  static creatorOf(promise: object): HandlerScope | undefined {
    return #creator in promise ? promise.#creator : undefined
  }
}

/** Only the class that has added a private field can read it, so all copies of the SDK use the first one's. */
const SharedStamp = processWide('promiseStamp', Stamp)

/** Returns a function that starts to stamp new promises with the current scope, and whose result stops that. */
export function promiseStamper(scopes: AsyncLocalStorage<HandlerScope>): () => () => void {
  return sharedSwitch('promiseStampHook', () => {
    const stop = v8.promiseHooks.onInit((promise) => {
      const scope = scopes.getStore()
      if (scope !== undefined) void new SharedStamp(promise, scope)
    })
    return () => stop()
  })
}

export function creatorOf(promise: Promise<unknown>): HandlerScope | undefined {
  // A program may emit the event by itself, without a promise.
  return SharedStamp.creatorOf(Object(promise))
}
