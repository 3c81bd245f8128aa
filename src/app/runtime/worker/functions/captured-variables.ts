/**
 * In development and tests, notices a variable that changes while an inline step (`ctx.step`) which uses it is open
 * (decision 0125).
 *
 * Such a change is a mistake, whoever makes it. If the body does, a replay lacks the change, because a replay does not
 * call bodies. If the function does, the body may see either value, because it starts later and can be retried.
 *
 * The check finds the paths in the body's source, such as `order.items`, and looks up their values in its closure. It
 * flattens each value into a list of parts, and compares the lists from the start and from the end of the step.
 */
import { type ClosureScope, scopesOf } from './closures.js'

/** To bound the cost, a body in a loop is checked only in its first iterations, and a large value only in part. */
const CHECKS_PER_BODY_MAX = 3
const PARTS_MAX = 1_000
const STRING_OR_COMMENT = /'[^'\n]*'|"[^"\n]*"|(?<!:)\/\/.*|\/\*[\s\S]*?\*\//g
/** Matches `order.items`, also after `...`, but neither the key in `{ order: 1 }` nor the property in `load().order`. */
const PATH = /(?<![\w$]|[^.]\.)[A-Za-z_$][\w$]*(?:\??\.[\w$]+)*(?![\w$:])/g

/** The parts of each value that a body names, by its path. */
type Snapshot = Map<string, unknown[]>

/** Watches the inline steps of one execution. It reads their source without parsing it, so a finding is only likely. */
export class CapturedVariables {
  /** The workflow function. */
  readonly #handler: object
  readonly #open = new Map<string, { readonly body: object; readonly before: Snapshot }>()
  readonly #checksBySource = new Map<string, number>()
  /**
   * The signatures of the scopes around the workflow function. These outlive a run, like a module's scope, so steps may
   * change their variables.
   */
  #outerScopes: Set<string> | undefined

  constructor(handler: object) {
    this.#handler = handler
  }

  watch(step: string, body: object): void {
    const checks = this.#checksBySource.get(String(body)) ?? 0
    if (checks >= CHECKS_PER_BODY_MAX) return
    this.#checksBySource.set(String(body), checks + 1)
    const before = this.#snapshotOf(body)
    if (before.size > 0) this.#open.set(step, { body, before })
  }

  /** Stops watching a step, and describes the problem if one of its variables has changed. */
  takeProblem(step: string): string | null {
    const watched = this.#open.get(step)
    if (watched === undefined) return null
    this.#open.delete(step)
    for (const [path, parts] of this.#snapshotOf(watched.body)) {
      const before = watched.before.get(path) ?? []
      if (before.length === parts.length && parts.every((part, index) => Object.is(part, before[index]))) continue
      return (
        `the step ${step} uses ${path}, which changed while the step was open. If its body makes the change, a replay ` +
        'will lack it, so return the value instead. Otherwise the body may see either value, so give it a copy in a const'
      )
    }
    return null
  }

  #snapshotOf(body: object): Snapshot {
    const outerScopes = this.#outerScopes ?? new Set(scopesOf(this.#handler).map(signatureOf))
    this.#outerScopes = outerScopes
    const scopes = scopesOf(body).filter((scope) => !outerScopes.has(signatureOf(scope)))
    const snapshot: Snapshot = new Map()
    for (const path of new Set(String(body).replace(STRING_OR_COMMENT, '').match(PATH))) {
      const [variable = '', ...properties] = path.split(/\??\./)
      const scope = scopes.find(({ object }) => variable in object)
      if (scope !== undefined) snapshot.set(path, partsOf(properties.reduce(propertyOf, scope.object[variable])))
    }
    return snapshot
  }
}

/** The inspector returns a new copy of a scope each time, so a scope is recognized by its name and its variables. */
function signatureOf({ description, object }: ClosureScope): string {
  return `${description} ${Object.keys(object)}`
}

/**
 * Follows a path by one property, without calling a getter. Anything other than a plain object is returned as it is, so that
 * the path `items.push` stands for the array `items`.
 */
function propertyOf(value: unknown, property: string): unknown {
  return isPlainObject(value) ? Object.getOwnPropertyDescriptor(value, property)?.value : value
}

/** Lists a value and what it contains, breadth first. An instance of a class, such as a client, counts as one part. */
function partsOf(value: unknown): unknown[] {
  const parts = [value]
  for (const part of parts) {
    if (parts.length >= PARTS_MAX) break
    parts.push(...membersOf(part).slice(-PARTS_MAX))
  }
  return parts
}

function membersOf(value: unknown): readonly unknown[] {
  if (Array.isArray(value)) return value
  if (value instanceof Map || value instanceof Set) return [...value.keys(), ...value.values()]
  return isPlainObject(value) ? Object.keys(value).flatMap((key) => [key, propertyOf(value, key)]) : []
}

function isPlainObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}
