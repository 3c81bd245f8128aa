import { bytesEqual } from '../../common/base/bytes.js'

/**
 * A JSON Patch (RFC 6902) limited to `add`, `replace` and `remove`. Values may also be bytes, dates, bigints, maps and
 * sets, which are replaced as a whole.
 */
export type Patch = PatchOperation[]

/** One operation of a {@link Patch}. `path` is a JSON Pointer (RFC 6901). */
export type PatchOperation =
  | { readonly op: 'add' | 'replace'; readonly path: string; readonly value: unknown }
  | { readonly op: 'remove'; readonly path: string }

type Container = Record<string, unknown>

const PATHS_LENGTH_MAX = 1_000_000

/** Computes a patch from one decoded value to another. Arrays are compared by position, so this takes linear time. */
export function diff(before: unknown, after: unknown, path = '', patch: Patch = []): Patch {
  if (!isContainer(before) || !isContainer(after) || Array.isArray(before) !== Array.isArray(after)) {
    if (!isSameLeaf(before, after)) patch.push({ op: 'replace', path, value: after })
    return patch
  }
  const pathOf = (name: string) => `${path}/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`
  // Remove from the end, so that the remaining array indexes stay valid.
  for (const name of Object.keys(before).reverse()) {
    if (!Object.hasOwn(after, name)) patch.push({ op: 'remove', path: pathOf(name) })
  }
  for (const [name, value] of Object.entries(after)) {
    if (!Object.hasOwn(before, name)) patch.push({ op: 'add', path: pathOf(name), value })
    else if (!Object.is(before[name], value)) diff(before[name], value, pathOf(name), patch)
  }
  return patch
}

/**
 * Like {@link diff}, but replaces the whole value if the patch would be huge. Paths repeat property names, so their
 * total size can be quadratic in the size of the value.
 */
export function boundedDiff(before: unknown, after: unknown): Patch {
  const patch = diff(before, after)
  const length = patch.reduce((sum, { path }) => sum + path.length, 0)
  return length > PATHS_LENGTH_MAX ? [{ op: 'replace', path: '', value: after }] : patch
}

/**
 * Applies a patch from `watch({ mode: 'patches' })` and returns the new value. The old value is not modified, and
 * unchanged parts are shared with it. Pass `undefined` with the first patch.
 */
export function applyPatch<T>(value: T | undefined, patch: Patch): T {
  const copies = new Set<unknown>()
  const root: Container = { '': value }
  for (const operation of patch) {
    const names = operation.path.split('/').map((name) => name.replaceAll('~1', '/').replaceAll('~0', '~'))
    const last = names.pop()!
    let parent = root
    for (const name of names) {
      const child = parent[name]
      if (!copies.has(child)) parent[name] = Array.isArray(child) ? [...child] : { ...(child as Container) }
      parent = parent[name] as Container
      copies.add(parent)
    }
    if (operation.op !== 'remove') parent[last] = operation.value
    else if (Array.isArray(parent)) parent.splice(Number(last), 1)
    else delete parent[last]
  }
  return root[''] as T
}

function isContainer(value: unknown): value is Container {
  if (typeof value !== 'object' || value === null) return false
  return !(value instanceof Date || value instanceof Uint8Array || value instanceof Map || value instanceof Set)
}

function isSameLeaf(a: unknown, b: unknown): boolean {
  if (a instanceof Date && b instanceof Date) return Object.is(a.getTime(), b.getTime())
  if (a instanceof Uint8Array && b instanceof Uint8Array) return bytesEqual(a, b)
  if ((a instanceof Map && b instanceof Map) || (a instanceof Set && b instanceof Set))
    return a.size === b.size && diff([...a], [...b]).length === 0
  return Object.is(a, b)
}
