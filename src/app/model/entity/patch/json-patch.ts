/** A JSON Patch (RFC 6902) limited to `add`, `replace` and `remove`, and extended by `splice`. Event streams send it. */
export type Patch = PatchOperation[]

/**
 * One operation of a {@link Patch}. `path` is a JSON Pointer (RFC 6901). `splice` works like `Array.prototype.splice`,
 * on an array or a string, whose positions are UTF-16 code units.
 */
export type PatchOperation =
  | { readonly op: 'add' | 'replace'; readonly path: string; readonly value: unknown }
  | { readonly op: 'remove'; readonly path: string }
  | {
      readonly op: 'splice'
      readonly path: string
      readonly start: number
      readonly deleteCount: number
      readonly value: string | readonly unknown[]
    }

/** Returns the JSON Pointer of a property of the object at `path`. */
export function pointerTo(path: string, name: string): string {
  const needsEscapes = name.includes('~') || name.includes('/')
  return `${path}/${needsEscapes ? name.replaceAll('~', '~0').replaceAll('/', '~1') : name}`
}
