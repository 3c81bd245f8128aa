import { HoldfastError } from '../../../common/base/errors.js'

type Properties = Record<string, unknown>

// The repair must work while the built-in objects are damaged, so it calls none of their methods.
const { keys, getPrototypeOf, setPrototypeOf } = Object

/** Records a built-in object, to detect and undo assignments to it. */
class BuiltIn {
  readonly name: string
  readonly #object: Properties
  readonly #prototype: object | null
  readonly #enumerable: ReadonlySet<string>
  readonly #writable: readonly { readonly key: string; readonly value: unknown }[]

  constructor(name: string, object: object) {
    this.name = name
    this.#object = object as Properties
    this.#prototype = getPrototypeOf(object)
    this.#enumerable = new Set(keys(object))
    this.#writable = Object.entries(Object.getOwnPropertyDescriptors(object))
      .filter(([, { writable }]) => writable)
      .map(([key, { value }]) => ({ key, value }))
  }

  get isIntact(): boolean {
    const object = this.#object
    for (const { key, value } of this.#writable) if (object[key] !== value) return false
    return keys(object).length === this.#enumerable.size && getPrototypeOf(object) === this.#prototype
  }

  repair(): void {
    const object = this.#object
    setPrototypeOf(object, this.#prototype)
    for (const key of keys(object)) if (!this.#enumerable.has(key)) delete object[key]
    for (const { key, value } of this.#writable) if (object[key] !== value) object[key] = value
  }
}

/**
 * Records the objects that a caller-chosen key can reach, as in `object[key].field = value`: the prototypes of objects,
 * arrays and functions (through `__proto__`), and inherited functions such as `constructor` and `toString`.
 */
function recordBuiltIns(): BuiltIn[] {
  const methods = Object.entries(Object.getOwnPropertyDescriptors(Object.prototype)).filter(
    ([, { value }]) => typeof value === 'function',
  )
  return [
    ...[Object, Array, Function].map(({ name, prototype }) => new BuiltIn(`${name}.prototype`, prototype)),
    ...methods.map(([name, { value }]) => new BuiltIn(`Object.prototype.${name}`, value)),
  ]
}

let builtIns: BuiltIn[] | null = null

/**
 * Runs synchronous user code, and undoes any prototype pollution. A proxy around the state cannot prevent that, because
 * the code can also reach a prototype through an object that it has just created.
 *
 * @throws HoldfastError `COMMAND_FAILED` if the code has changed a built-in object.
 */
export function protectBuiltIns<T>(action: () => T): T {
  // The rest of the program may change built-in objects on purpose, for example by loading a polyfill.
  if (!builtIns?.every(({ isIntact }) => isIntact)) builtIns = recordBuiltIns()
  const before = builtIns
  try {
    return action()
  } finally {
    expectIntact(before)
  }
}

function expectIntact(recorded: readonly BuiltIn[]): void {
  let changed: string | null = null
  for (const builtIn of recorded) {
    if (builtIn.isIntact) continue
    builtIn.repair()
    changed = builtIn.name
  }
  if (changed === null) return
  const cause = 'probably through a key such as __proto__ or constructor; use a Map for keys that callers choose'
  throw new HoldfastError('COMMAND_FAILED', `it tried to change ${changed}, ${cause}`)
}
