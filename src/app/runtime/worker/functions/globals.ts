/**
 * Lets a workflow function use the global clock and random functions between its steps (decision 0125), and tells its
 * execution about native races.
 *
 * The functions are wrapped when this module is loaded, because packages such as `uuid` copy them as they are loaded. A
 * wrapper acts only in the async context of a function, and only during that function's turn. A turn runs no timer and no
 * I/O, so a timer or a socket that a library has made in a turn calls the originals, like all other code.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { bestEffort } from '../../../../common/base/best-effort.js'
import { processWide } from '../../../../common/base/process-wide.js'
import { sharedSwitch } from '../../base/shared-switch.js'
import type { AnyFunction, Surroundings, TurnValues } from './surroundings.js'

/** A call of a wrapped function. */
interface Call {
  readonly args: unknown[]
  readonly wrapper: AnyFunction
  readonly original: (...args: unknown[]) => unknown
}

const NS_PER_MS = 1_000_000n
const NS_PER_SECOND = 1_000_000_000n

/** All copies of the SDK share this, as they share the functions that are wrapped. */
const shared = processWide('turnGlobals', {
  current: new AsyncLocalStorage<Surroundings | undefined>(),
  nativeRace: Promise.race.bind(Promise),
  /** The replacement for each `Date`, of which a test's fake timers may install another. */
  dates: new WeakMap<DateConstructor, DateConstructor>(),
  /** The getter of the global `Date`, once a turn has installed one. */
  dateGetter: undefined as unknown,
  /** The replacement for the `Date` with which the open turns have begun. */
  turnDate: Date,
  isDateReplaced: false,
  isWrapped: false,
  openTurns: 0,
})

/** `Promise.race` for the runtime's own races, which are no concern of `NativeRaces`. */
export const { nativeRace } = shared

/** Returns the surroundings of the function whose turn is running the caller, if any. */
export function currentTurn(): Surroundings | undefined {
  const surroundings = shared.openTurns === 0 ? undefined : shared.current.getStore()
  return surroundings?.isInTurn ? surroundings : undefined
}

/** Runs the action that begins a turn, and surrounds all the code that it starts. Returns a function that ends the turn. */
export function beginTurn(surroundings: Surroundings, action: () => void): () => void {
  surroundings.isInTurn = true
  shared.openTurns++
  const releases = [surroundings.values && holdDate(), surroundings.promises?.watch(), surroundings.timers?.watch()]
  shared.current.run(surroundings, action)
  return () => {
    surroundings.isInTurn = false
    shared.openTurns--
    for (const release of releases) release?.()
  }
}

/** Runs code that a function calls, but that does not belong to it, such as the host's logger. */
export function unwatched<T>(action: () => T): T {
  return shared.current.getStore() === undefined ? action() : shared.current.run(undefined, action)
}

/**
 * Replaces `Date` for good. Call it only in a process that has loaded none of the app's code yet. All that code then knows
 * the same `Date`, even if it keeps it in a table of constructors, or extends it.
 */
export function replaceDateForGood(): void {
  if (shared.isDateReplaced) return
  shared.isDateReplaced = true
  const proxy = dateForTurns(Date)
  // `instanceof` is over ten times as slow with a proxy.
  function value(...args: unknown[]): unknown {
    return new.target === undefined ? proxy() : Reflect.construct(proxy, args, new.target)
  }
  Object.defineProperties(value, Object.getOwnPropertyDescriptors(Date))
  for (const [holder, name] of placesOfDate()) Reflect.defineProperty(holder, name, { value, writable: true })
}

/**
 * In any other process, code may have kept the original. So only a turn's own code gets the replacement.
 *
 * The global stays an accessor between turns. Each change of its kind would discard the optimized code of every function that
 * mentions `Date`, such as the encoders. The prototype's property cannot stay, because `util.inspect` needs it to be plain.
 */
const holdDate = sharedSwitch('turnDate', () => {
  if (shared.isDateReplaced) return () => {}
  // A test may have defined the global anew.
  if (shared.dateGetter === undefined || getterOf(globalThis, 'Date') !== shared.dateGetter) {
    switchInTurns(globalThis, 'Date')
    shared.dateGetter = getterOf(globalThis, 'Date')
  }
  shared.turnDate = dateForTurns(Date)
  return switchInTurns(Date.prototype, 'constructor')
})

/** Makes a property that holds `Date` give a turn the replacement. Returns a function that makes it plain again. */
function switchInTurns(holder: object, name: string): () => void {
  let value: DateConstructor = Reflect.get(holder, name)
  Reflect.defineProperty(holder, name, {
    get: () => (currentTurn()?.values === undefined ? value : shared.turnDate),
    set(this: object, assigned: DateConstructor) {
      // A subclass's prototype inherits this setter.
      if (this === holder) value = assigned
      else Object.defineProperty(this, name, { value: assigned, writable: true, enumerable: true, configurable: true })
    },
  })
  return () => Reflect.defineProperty(holder, name, { value, writable: true })
}

function getterOf(holder: object, name: string): unknown {
  return Object.getOwnPropertyDescriptor(holder, name)?.get
}

function placesOfDate(): [holder: object, name: string][] {
  return [
    [globalThis, 'Date'],
    [Date.prototype, 'constructor'],
  ]
}

function dateForTurns(original: DateConstructor): DateConstructor {
  return shared.dates.getOrInsertComputed(
    original,
    () =>
      new Proxy(original, {
        apply: (target) => (nowInTurn() === undefined ? target() : String(new target(nowInTurn()!))),
        construct(target, args, newTarget) {
          const nowMs = args.length === 0 ? nowInTurn() : undefined
          return Reflect.construct(target, nowMs === undefined ? args : [nowMs], newTarget)
        },
      }),
  )
}

function nowInTurn(): number | undefined {
  return currentTurn()?.values?.nowMs()
}

/** A function that this runtime lacks, or does not let us replace, stays as it is. */
function wrap(holder: object, name: string, inTurn: (turn: Surroundings, call: Call) => unknown): void {
  const apply = (target: AnyFunction, self: unknown, args: unknown[]): unknown => {
    const turn = currentTurn()
    if (turn === undefined) return Reflect.apply(target, self, args)
    return inTurn(turn, { args, wrapper: apply, original: (...given) => Reflect.apply(target, self, given) })
  }
  bestEffort(() => Reflect.set(holder, name, new Proxy(Reflect.get(holder, name), { apply })))
}

function replace(holder: object, name: string, inTurn: (values: TurnValues, call: Call) => unknown): void {
  wrap(holder, name, ({ values }, call) => (values === undefined ? call.original(...call.args) : inTurn(values, call)))
}

function wrapTemporal(): void {
  const { Now } = Temporal
  const instantOf = (values: TurnValues) => Temporal.Instant.fromEpochMilliseconds(Math.floor(values.nowMs()))
  const zonedOf = (values: TurnValues, { args: [zone = Now.timeZoneId()] }: Call) =>
    instantOf(values).toZonedDateTimeISO(zone as string)
  replace(Now, 'instant', instantOf)
  replace(Now, 'zonedDateTimeISO', zonedOf)
  replace(Now, 'plainDateISO', (values, call) => zonedOf(values, call).toPlainDate())
  replace(Now, 'plainDateTimeISO', (values, call) => zonedOf(values, call).toPlainDateTime())
  replace(Now, 'plainTimeISO', (values, call) => zonedOf(values, call).toPlainTime())
}

function wrapClocks(): void {
  const uptimeNsOf = (values: TurnValues) => BigInt(values.uptimeMs()) * NS_PER_MS
  replace(Date, 'now', (values) => values.nowMs())
  replace(performance, 'now', (values) => values.uptimeMs())
  replace(process, 'uptime', (values) => values.uptimeMs() / 1_000)
  replace(process.hrtime, 'bigint', uptimeNsOf)
  replace(process, 'hrtime', (values, { args: [since = [0, 0]] }) => {
    const [seconds, nanoseconds] = since as [number, number]
    const ns = uptimeNsOf(values) - BigInt(seconds) * NS_PER_SECOND - BigInt(nanoseconds)
    return [Number(ns / NS_PER_SECOND), Number(ns % NS_PER_SECOND)]
  })
  const formats = Intl.DateTimeFormat.prototype
  replace(formats, 'formatToParts', (values, { args: [date = values.nowMs()], original }) => original(date))
  // `format` is a getter, which returns a bound function.
  const { get } = Object.getOwnPropertyDescriptor(formats, 'format')!
  Reflect.defineProperty(formats, 'format', {
    get(this: Intl.DateTimeFormat) {
      const format: (date?: unknown) => string = get!.call(this)
      return currentTurn() === undefined ? format : (date: unknown = nowInTurn()) => format(date)
    },
  })
}

function wrapRandomValues(): void {
  replace(Math, 'random', (values, { wrapper }) => values.number(wrapper))
  replace(crypto, 'randomUUID', (values, { wrapper }) => values.uuid(wrapper))
  replace(crypto.webcrypto, 'randomUUID', (values, { wrapper }) => values.uuid(wrapper))
  replace(crypto, 'randomUUIDv7', (values, { wrapper }) => values.uuidV7(wrapper))
  replace(crypto, 'randomInt', (values, { args, wrapper, original }) => {
    const callback = args.find((each) => typeof each === 'function')
    const bounds = args.filter((each) => each !== callback && each !== undefined) as number[]
    // This throws if the bounds are invalid.
    original(...bounds)
    const value = values.integer(wrapper, { min: bounds.length > 1 ? bounds[0]! : 0, max: bounds.at(-1)! })
    return callback === undefined ? value : process.nextTick(callback, undefined, value)
  })
  const refuse = (holder: object, name: string) =>
    replace(holder, name, (values, { args, original }) => {
      values.refuseBytes(`crypto.${name}()`)
      // A library may be filling a pool for the whole process, so it still gets real bytes.
      return unwatched(() => original(...args))
    })
  refuse(crypto.webcrypto, 'getRandomValues')
  for (const name of ['randomBytes', 'randomFill', 'randomFillSync', 'generateKeySync', 'generateKeyPairSync'])
    refuse(crypto, name)
}

function wrapRaces(): void {
  for (const name of ['race', 'any']) {
    wrap(Promise, name, ({ races }, { args: [iterable], original }) =>
      races === undefined
        ? original(iterable)
        : races.start(`Promise.${name}`, iterable as Iterable<unknown>, original),
    )
  }
}

if (!shared.isWrapped) {
  shared.isWrapped = true
  for (const install of [wrapClocks, wrapTemporal, wrapRandomValues, wrapRaces, syncBuiltinESMExports])
    bestEffort(install)
}
