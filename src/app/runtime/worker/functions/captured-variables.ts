/**
 * In development and tests, notices a variable that changes while an inline step (`ctx.step`) which uses it is open
 * (decision 0125).
 *
 * Such a change is a mistake, whoever makes it. If the body does, a replay lacks the change, because a replay does not
 * call bodies. If the function does, the body may see either value, because it starts later and can be retried.
 *
 * The check finds the paths in the body's source, such as `order.items`, and looks up their values in its closure. It
 * flattens each value into a list of parts, and compares the lists from the start and from the end of the step.
 *
 * It runs none of the author's code, such as getters and the traps of proxies, and leaves out what it cannot read.
 */
import { types } from 'node:util'
import { bestEffort } from '../../../../common/base/best-effort.js'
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
  #outerScopes: readonly string[] | undefined

  constructor(handler: object) {
    this.#handler = handler
  }

  watch(step: string, body: object): void {
    const source = sourceOf(body)
    const checks = this.#checksBySource.get(source) ?? 0
    if (checks >= CHECKS_PER_BODY_MAX) return
    this.#checksBySource.set(source, checks + 1)
    const before = this.#snapshotOf(body)
    if (before.size > 0) this.#open.set(step, { body, before })
  }

  /** Stops watching a step, and describes the problem if one of its variables has changed. */
  takeProblem(step: string): string | null {
    const watched = this.#open.get(step)
    if (watched === undefined) return null
    this.#open.delete(step)
    for (const [path, parts] of this.#snapshotOf(watched.body)) {
      const before = watched.before.get(path)
      if (before === undefined) continue
      if (before.length === parts.length && parts.every((part, index) => Object.is(part, before[index]))) continue
      return (
        `the step ${step} uses ${path}, which changed while the step was open. If its body makes the change, a replay ` +
        'will lack it, so return the value instead. Otherwise the body may see either value, so give it a copy in a const'
      )
    }
    return null
  }

  #snapshotOf(body: object): Snapshot {
    const scopes = this.#scopesOfRun(body)
    const snapshot: Snapshot = new Map()
    for (const path of new Set(sourceOf(body).replace(STRING_OR_COMMENT, '').match(PATH))) {
      const [variable = '', ...properties] = path.split(/\??\./)
      const scope = scopes.find(({ object }) => variable in object)
      if (scope === undefined) continue
      // The inspector throws for a variable that is not initialized yet, such as the `const` that awaits this very step.
      const parts = bestEffort(() => partsOf(properties.reduce(propertyOf, scope.object[variable])))
      if (parts !== undefined) snapshot.set(path, parts)
    }
    return snapshot
  }

  /** Returns the scopes of a body that belong to its run, or none if they cannot be told from the others. */
  #scopesOfRun(body: object): ClosureScope[] {
    this.#outerScopes ??= scopesOf(this.#handler)?.map(signatureOf)
    const outerScopes = this.#outerScopes
    if (outerScopes === undefined) return []
    return scopesOf(body)?.filter((scope) => !outerScopes.includes(signatureOf(scope))) ?? []
  }
}

/** Unlike `String(body)`, this works if the function has a `toString` of its own. */
function sourceOf(body: object): string {
  return bestEffort(() => Function.prototype.toString.call(body)) ?? ''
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
  return isPlainObject(value) ? ownValueOf(value, property) : value
}

function ownValueOf(object: object, key: string | number): unknown {
  return Object.getOwnPropertyDescriptor(object, key)?.value
}

/** Lists a value and what it contains, breadth first. A proxy or an instance of a class counts as one part. */
function partsOf(value: unknown): unknown[] {
  const parts = [value]
  for (const part of parts) {
    if (parts.length >= PARTS_MAX) break
    parts.push(...membersOf(part).slice(-PARTS_MAX))
  }
  return parts
}

function membersOf(value: unknown): readonly unknown[] {
  if (types.isProxy(value)) return []
  if (Array.isArray(value)) return lastItemsOf(value)
  if (types.isMap(value)) return [...Map.prototype.keys.call(value), ...Map.prototype.values.call(value)]
  if (types.isSet(value)) return [...Set.prototype.values.call(value)]
  return isPlainObject(value) ? Object.keys(value).flatMap((key) => [key, ownValueOf(value, key)]) : []
}

function lastItemsOf(array: readonly unknown[]): unknown[] {
  const start = Math.max(0, array.length - PARTS_MAX)
  return Array.from({ length: array.length - start }, (_, offset) => ownValueOf(array, start + offset))
}

function isPlainObject(value: unknown): value is object {
  if (typeof value !== 'object' || value === null || types.isProxy(value)) return false
  return Object.getPrototypeOf(value) === Object.prototype
}
