/** The format of patches, and how to apply them. Browsers can use this file. */
import { spliceUnits } from './apply-edit.js'
import { readOnly } from './read-only.js'

/**
 * A JSON Patch (RFC 6902) limited to `add`, `replace` and `remove`, and extended by `splice`. Values may also be bytes,
 * dates, bigints, maps and sets. A path treats a set as an array of its members, and a map as an array of `[key, value]`.
 */
export type Patch = PatchOperation[]

/**
 * One operation of a {@link Patch}. `path` is a JSON Pointer (RFC 6901). `splice` works like `Array.prototype.splice`,
 * on an array, bytes or a string, whose positions are UTF-16 code units.
 */
export type PatchOperation =
  | { readonly op: 'add' | 'replace'; readonly path: string; readonly value: unknown }
  | { readonly op: 'remove'; readonly path: string }
  | {
      readonly op: 'splice'
      readonly path: string
      readonly start: number
      readonly deleteCount: number
      readonly value: string | Uint8Array | readonly unknown[]
    }

type Container = Record<string, unknown>
type Splice = Extract<PatchOperation, { op: 'splice' }>

/**
 * Applies a patch from `watch({ mode: 'patches' })` and returns the new value. The old value keeps its contents, and
 * unchanged parts are shared with it. The result is frozen, because the next patch would not fit a changed value.
 * Pass `undefined` with the first patch.
 *
 * @throws TypeError if a path leads through something that the value does not have.
 */
export function applyPatch<T>(value: T | undefined, patch: Patch): T {
  const draft = new PatchedValue(value)
  for (const operation of patch) draft.apply(operation)
  return readOnly(draft.finish() as T)
}

/** Returns the JSON Pointer of a property of the object at `path`. */
export function pointerTo(path: string, name: string): string {
  const needsEscapes = name.includes('~') || name.includes('/')
  return `${path}/${needsEscapes ? name.replaceAll('~', '~0').replaceAll('/', '~1') : name}`
}

/** A value under a series of operations. Each container on their paths is copied once. */
class PatchedValue {
  readonly #root: Container
  /** The copies, which may be changed in place. That of a map or set is an array until `finish`. */
  readonly #copies = new Map<unknown, 'map' | 'set' | 'plain'>()
  #hasCollections = false

  constructor(value: unknown) {
    this.#root = { '': value }
  }

  apply(operation: PatchOperation): void {
    const names = operation.path.split('/').map((name) => name.replaceAll('~1', '/').replaceAll('~0', '~'))
    const name = names.pop()!
    let parent = this.#root
    for (const step of names) parent = this.#open(parent, step)

    if (operation.op === 'splice') this.#splice(parent, name, operation)
    else if (operation.op === 'replace') setOwn(parent, name, operation.value)
    else if (Array.isArray(parent)) {
      if (operation.op === 'add') parent.splice(Number(name), 0, operation.value)
      else parent.splice(Number(name), 1)
    } else if (operation.op === 'add') setOwn(parent, name, operation.value)
    else delete parent[name]
  }

  finish(): unknown {
    return this.#hasCollections ? this.#restoreCollections(this.#root['']) : this.#root['']
  }

  #splice(parent: Container, name: string, { start, deleteCount, value }: Splice): void {
    const old = parent[name]
    if (typeof old === 'string' || old instanceof Uint8Array) {
      setOwn(parent, name, spliceUnits(old, { start, deleteCount, value: value as typeof old }))
    } else {
      // Spreading the items into one call would overflow the stack if there are many.
      const items = this.#open(parent, name) as unknown as unknown[]
      const tail = items.splice(start).slice(deleteCount)
      for (const item of [...value, ...tail]) items.push(item)
    }
  }

  /** Returns a child that may be changed in place. */
  #open(parent: Container, name: string): Container {
    const child = Object.hasOwn(parent, name) ? parent[name] : undefined
    if (this.#copies.has(child)) return child as Container
    if (typeof child !== 'object' || child === null)
      throw new TypeError(
        `the patch does not fit the value, which has no object at '${name}'; apply every patch in order`,
      )
    const kind = kindOf(child)
    const copy = kind !== 'plain' || Array.isArray(child) ? [...(child as Iterable<unknown>)] : { ...child }
    this.#copies.set(copy, kind)
    this.#hasCollections ||= kind !== 'plain'
    setOwn(parent, name, copy)
    return copy as Container
  }

  #restoreCollections(value: unknown): unknown {
    const kind = this.#copies.get(value)
    if (kind === undefined) return value
    const copy = value as Container
    for (const name of Object.keys(copy)) copy[name] = this.#restoreCollections(copy[name])
    if (kind === 'map') return new Map(value as [unknown, unknown][])
    return kind === 'set' ? new Set(value as unknown[]) : value
  }
}

function kindOf(value: object): 'map' | 'set' | 'plain' {
  if (value instanceof Map) return 'map'
  return value instanceof Set ? 'set' : 'plain'
}

/** An assignment to `__proto__` would change the prototype instead of creating a property. */
function setOwn(parent: Container, name: string, value: unknown): void {
  Object.defineProperty(parent, name, { value, writable: true, enumerable: true, configurable: true })
}
