/**
 * Defends against prototype pollution. If user code runs `object[key].field = value` with the key `__proto__` from a
 * caller, it changes `Object.prototype` for every entity in the process. So we record the built-in objects, compare
 * them after user code has run, undo any change, and fail that code.
 */
import { HoldfastError } from '../../../../common/base/errors.js'

type Properties = Record<string, unknown>

interface Member {
  readonly key: string
  readonly value: unknown
}

/**
 * Records that a change to the built-in object `name` was undone. Each repair is a new object. So a guard can compare
 * `lastRepair` by identity to see whether there has been another, even of the same built-in.
 */
interface Repair {
  readonly name: string
}

// The repair must work while the built-in objects are damaged, so it calls none of their methods.
const { keys, getPrototypeOf, setPrototypeOf } = Object

/** Records a built-in object, to detect and undo assignments to it. */
class BuiltIn {
  readonly name: string
  readonly object: Properties
  readonly prototype: object | null
  readonly enumerable: ReadonlySet<string>
  readonly writable: readonly Member[]

  constructor(name: string, object: object) {
    this.name = name
    this.object = object as Properties
    this.prototype = getPrototypeOf(object)
    this.enumerable = new Set(keys(object))
    this.writable = Object.entries(Object.getOwnPropertyDescriptors(object))
      .filter(([, { writable }]) => writable)
      .map(([key, { value }]) => ({ key, value }))
  }

  get isIntact(): boolean {
    const { object } = this
    for (const { key, value } of this.writable) if (object[key] !== value) return false
    return keys(object).length === this.enumerable.size && getPrototypeOf(object) === this.prototype
  }

  /** Undoes the changes, except assignments of a value that `mayStay`. Returns whether it has undone any. */
  repair(mayStay: (value: unknown) => boolean): boolean {
    const { object } = this
    let hasRepaired = getPrototypeOf(object) !== this.prototype
    if (hasRepaired) setPrototypeOf(object, this.prototype)
    for (const key of keys(object)) {
      if (this.enumerable.has(key) || mayStay(object[key])) continue
      delete object[key]
      hasRepaired = true
    }
    for (const { key, value } of this.writable) {
      if (object[key] === value || mayStay(object[key])) continue
      object[key] = value
      hasRepaired = true
    }
    return hasRepaired
  }
}

/**
 * Records the objects that a caller-chosen key can reach, as in `object[key].field = value`: the prototypes of objects,
 * arrays and functions (through `__proto__`), and inherited functions such as `constructor` and `toString`.
 */
class BuiltIns {
  readonly areIntact: () => boolean
  readonly #all: readonly BuiltIn[]

  constructor() {
    const methods = Object.entries(Object.getOwnPropertyDescriptors(Object.prototype)).filter(
      ([, { value }]) => typeof value === 'function',
    )
    this.#all = [
      ...[Object, Array, Function].map(({ name, prototype }) => new BuiltIn(`${name}.prototype`, prototype)),
      ...methods.map(([name, { value }]) => new BuiltIn(`Object.prototype.${name}`, value)),
    ]
    this.areIntact = compileCheck(this.#all)
  }

  /** Undoes the changes, except assignments of a value that `mayStay`. Returns the name of a repaired object, or null. */
  repair(mayStay: (value: unknown) => boolean): string | null {
    let repaired: string | null = null
    for (const builtIn of this.#all) {
      const hasRepaired = builtIn.repair(mayStay)
      if (hasRepaired) repaired = builtIn.name
    }
    return repaired
  }
}

/**
 * Returns a function that tests `isIntact` for all objects. It runs before and after every handler, and reads about 80
 * properties. V8 does that over ten times faster if each read is written out than if a loop makes them all.
 */
function compileCheck(builtIns: readonly BuiltIn[]): () => boolean {
  // The generated code gets each constant as a parameter `c<index>`. So `c0` is `keys`, and `c1` is `getPrototypeOf`.
  const constants: unknown[] = [keys, getPrototypeOf]
  const addConstant = (value: unknown) => {
    constants.push(value)
    return `c${constants.length - 1}`
  }
  const conditions = builtIns.flatMap(({ object, prototype, enumerable, writable }) => {
    const name = addConstant(object)
    return [
      ...writable.map(({ key, value }) => `${name}[${JSON.stringify(key)}] === ${addConstant(value)}`),
      `c0(${name}).length === ${enumerable.size}`,
      `c1(${name}) === ${addConstant(prototype)}`,
    ]
  })
  const parameters = constants.map((_, at) => `c${at}`)
  try {
    return new Function(...parameters, `return () => ${conditions.join(' && ')}`)(...constants)
  } catch {
    // The process runs with --disallow-code-generation-from-strings.
    return () => builtIns.every(({ isIntact }) => isIntact)
  }
}

let recorded: BuiltIns | null = null
/** The number of asynchronous handlers that are running. Each has a `BuiltInGuard`. */
let openGuards = 0
/** The last repair of a change whose author is unknown. */
let lastRepair: Repair | null = null

/**
 * Brings the record of the built-in objects up to date, and returns it.
 *
 * A change that is found here was not made inside `protectPrototypes`. It may be deliberate, as when the program loads a
 * polyfill. If no asynchronous handler is running, it is accepted. Otherwise that handler may have made it, and it is
 * undone unless the new value is a function. A polyfill assigns only functions, and a caller's input can never contain
 * one.
 */
function refresh(): BuiltIns {
  if (recorded?.areIntact()) return recorded
  const name = openGuards > 0 ? recorded!.repair((value) => typeof value === 'function') : null
  if (name !== null) lastRepair = { name }
  recorded = new BuiltIns()
  return recorded
}

/**
 * Runs synchronous user code, and undoes any prototype pollution. A proxy around the state cannot prevent that, because
 * the code can also reach a prototype through an object that it has just created.
 *
 * @throws HoldfastError `COMMAND_FAILED` if the code has changed a built-in object.
 */
export function protectPrototypes<T>(action: () => T): T {
  const before = refresh()
  try {
    return action()
  } finally {
    expectIntact(before)
  }
}

function expectIntact(builtIns: BuiltIns): void {
  const name = builtIns.areIntact() ? null : builtIns.repair(() => false)
  if (name !== null) throw pollutionError(name)
}

/** The counterpart of `protectPrototypes` for one call of an asynchronous handler. Other code runs in its pauses. */
export class BuiltInGuard {
  readonly #repairAtStart: Repair | null
  #polluted: string | null = null

  constructor() {
    refresh()
    this.#repairAtStart = lastRepair
    openGuards++
  }

  /** The name of a built-in object that was polluted while the handler was running, by whichever code, or null. */
  get exposure(): string | null {
    return lastRepair === this.#repairAtStart ? null : lastRepair!.name
  }

  /** Undoes any pollution, and blames the handler. Call it right after the handler's code has run. */
  check(): void {
    const before = lastRepair
    refresh()
    if (lastRepair !== before) this.#polluted = lastRepair!.name
  }

  /** @throws HoldfastError `COMMAND_FAILED` if a check has found pollution. */
  close(): void {
    this.check()
    openGuards--
    if (this.#polluted !== null) throw pollutionError(this.#polluted)
  }
}

function pollutionError(name: string): HoldfastError {
  const cause = 'probably through a key such as __proto__ or constructor; use a Map for keys that callers choose'
  return new HoldfastError('COMMAND_FAILED', `it tried to change ${name}, ${cause}`)
}
