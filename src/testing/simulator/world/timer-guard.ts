import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers'
import promised from 'node:timers/promises'
import { promisify } from 'node:util'
import { bestEffort } from '../../../common/base/best-effort.js'

/** Thrown when code inside `cluster.run` starts a real timer. Use `cluster.clock` instead. */
export class RealTimeError extends Error {
  /** The name of the error class. */
  override readonly name = 'RealTimeError'

  constructor(what: string) {
    super(
      `${what} waits for real time, but a simulated cluster runs on virtual time: ` +
        'use cluster.clock.sleep(ms) or cluster.clock.setTimer(ms, action), and pass cluster.clock to code that needs timers. ' +
        'Between the steps of a workflow function, use ctx.sleep',
    )
  }
}

type AnyFunction = (...args: never[]) => unknown

const NAMES = ['setTimeout', 'setInterval', 'setImmediate'] as const
const inside = new AsyncLocalStorage<true>()
let guards = 0
let restore: () => void = () => {}

/**
 * Guards a simulation against real timers, which would make it nondeterministic. While `drive` runs, Node's timer
 * functions throw a `RealTimeError` if they are called from within `inVirtualTime`. Other code can still use them.
 */
export async function withoutRealTimers<T>(drive: () => Promise<T>): Promise<T> {
  if (guards++ === 0) restore = replaceTimers()
  try {
    return await drive()
  } finally {
    if (--guards === 0) restore()
  }
}

/** Runs `body` in virtual time, including everything that it awaits. Timer calls are recognised by their async context. */
export function inVirtualTime<T>(body: () => T): T {
  return inside.run(true, body)
}

/** Returns the action bound to virtual time and to the caller's AsyncLocalStorages, as real timers do. */
export function boundToVirtualTime(action: () => void): () => void {
  return inside.run(true, () => AsyncResource.bind(action))
}

export function isInVirtualTime(): boolean {
  return guards > 0 && inside.getStore() === true
}

/** Replaces Node's timer functions with guarded ones. Returns a function that restores the originals. */
function replaceTimers(): () => void {
  const undo: (() => void)[] = []
  const replace = (holder: object, name: string, what: string) => {
    // A test's environment may have removed or locked a function, which then stays unguarded.
    bestEffort(() => {
      const original = Reflect.get(holder, name) as AnyFunction
      Reflect.set(holder, name, guarded(original, what))
      undo.push(() => Reflect.set(holder, name, original))
    })
  }
  for (const name of NAMES) {
    replace(globalThis, name, name)
    replace(timers, name, name)
    replace(promised, name, `${name} of node:timers/promises`)
  }
  replace(promised.scheduler, 'wait', 'scheduler.wait')
  replace(Atomics, 'wait', 'Atomics.wait')
  replace(AbortSignal, 'timeout', 'AbortSignal.timeout')
  syncBuiltinESMExports()
  return () => {
    for (const each of undo) each()
    syncBuiltinESMExports()
  }
}

function guarded(original: AnyFunction, what: string): AnyFunction {
  const replacement = function (this: unknown, ...args: never[]): unknown {
    if (inside.getStore() === true) throw new RealTimeError(what)
    return Reflect.apply(original, this, args)
  }
  const custom: unknown = Reflect.get(original, promisify.custom)
  if (typeof custom === 'function') {
    // A function that promisify has returned is its own promisified form.
    const value = custom === original ? replacement : guarded(custom as AnyFunction, what)
    Object.defineProperty(replacement, promisify.custom, { value, configurable: true })
  }
  return replacement
}
