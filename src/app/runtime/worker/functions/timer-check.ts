/**
 * In development and tests, notices a workflow function that sets a timer outside its steps (decision 0125). A replay
 * alone does not always find that mistake. A function that cannot be wrapped is not watched, and a call whose stack cannot
 * be read is not reported.
 */
import { bestEffort } from '../../../../common/base/best-effort.js'
import { sharedSwitch } from '../../base/shared-switch.js'
import { currentTurn, unwatched } from './globals.js'
import type { AnyFunction, TimerWatcher } from './surroundings.js'

const TIMERS: readonly (readonly [holder: object, name: string, call: string])[] = [
  [globalThis, 'setTimeout', 'setTimeout()'],
  [globalThis, 'setInterval', 'setInterval()'],
  [AbortSignal, 'timeout', 'AbortSignal.timeout()'],
]
/** A call with such a frame on its stack comes from the console, whose replacement may buffer its lines. */
const CONSOLE_FRAME = /\bconsole\.[\w<]|node:internal\/console/
/** This is V8's default. A shorter stack may end before the frame of the console. */
const STACK_FRAMES_MIN = 10
const FRAME = /^\s+at /
const NATIVE_FRAME = /[( ]node:|\(<anonymous>\)/

export interface TimerListener {
  /** The program's own code has made the call. */
  onMistake(message: string): void
  /** A package has made the call, perhaps only for its metrics. Each place is reported once. */
  onSuspicion(message: string): void
}

/** The places in packages that have been reported, for each workflow's function. */
const reportedPlaces = new WeakMap<object, Set<string>>()

/** Watches one execution. The timers behave as always. */
export class TimerCheck implements TimerWatcher {
  /** Wraps the timers, and returns a function that restores them. */
  readonly watch = holdWrappers
  readonly #listener: TimerListener
  readonly #reported: Set<string>

  constructor(handler: object, listener: TimerListener) {
    this.#listener = listener
    this.#reported = reportedPlaces.getOrInsertComputed(handler, () => new Set())
  }

  /** Reports the caller of `wrapper`. */
  onCall(wrapper: AnyFunction, call: string): void {
    const place = unwatched(() => bestEffort(() => callerOf(wrapper)))
    if (place === undefined || this.#reported.has(place)) return
    const problem = `called ${call} outside a step, which a replay cannot repeat exactly`
    const advice = `use ctx.sleep, or move the call into a step (${place})`
    if (!place.includes('node_modules')) return this.#listener.onMistake(`the function ${problem}; ${advice}`)
    this.#reported.add(place)
    this.#listener.onSuspicion(`a package ${problem}; if a step or the result depends on it, ${advice}`)
  }
}

const holdWrappers = sharedSwitch('turnTimers', () => {
  const restorers = TIMERS.flatMap((timer) => bestEffort(() => wrapTimer(timer)) ?? [])
  return () => {
    for (const restore of restorers) bestEffort(restore)
  }
})

/**
 * Timers are replaced only during turns, because tests install and remove fake ones. Returns a function that
 * restores the timer.
 */
function wrapTimer([holder, name, call]: (typeof TIMERS)[number]): () => void {
  const original: AnyFunction = Reflect.get(holder, name)
  const apply = (target: AnyFunction, self: unknown, args: unknown[]): unknown => {
    currentTurn()?.timers?.onCall(apply, call)
    return Reflect.apply(target, self, args)
  }
  const wrapper = new Proxy(original, { apply })
  Reflect.set(holder, name, wrapper)
  return () => {
    if (Reflect.get(holder, name) === wrapper) Reflect.set(holder, name, original)
  }
}

/** Returns the nearest stack frame outside Node.js, or undefined if the call is harmless or its caller is unknown. */
function callerOf(wrapper: AnyFunction): string | undefined {
  if (Error.stackTraceLimit < STACK_FRAMES_MIN) return undefined
  const trace = { stack: '' }
  Error.captureStackTrace(trace, wrapper)
  const frames = String(trace.stack)
    .split('\n')
    .filter((line) => FRAME.test(line))
  if (frames.some((frame) => CONSOLE_FRAME.test(frame))) return undefined
  return frames.find((frame) => !NATIVE_FRAME.test(frame))?.trim()
}
