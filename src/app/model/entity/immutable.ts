/** `T`, read-only at every depth. `T` may be recursive, as a type for JSON is, but not through tuples alone. */
export type Immutable<T> = T extends Date | Uint8Array
  ? T
  : T extends ReadonlyMap<infer Key, infer Value>
    ? ReadonlyMap<Key, Immutable<Value>>
    : T extends ReadonlySet<infer Member>
      ? ReadonlySet<Member>
      : T extends readonly unknown[]
        ? ImmutableList<T>
        : T extends object
          ? { readonly [Name in keyof T]: Immutable<T[Name]> }
          : T

/**
 * An array or a tuple `T`, read-only at every depth.
 *
 * The compiler expands a mapped array at once, which would never end for a recursive type. It postpones the items of
 * `readonly X[]`, so plain arrays use that form. The second check finds optional elements and added properties. No check
 * has `T` after `extends`, or the compiler would expand the input of a workflow whenever it compares two workflows.
 * @inline
 */
type ImmutableList<T extends readonly unknown[]> = T extends
  | readonly []
  | readonly [unknown, ...unknown[]]
  | readonly [...unknown[], unknown]
  ? ImmutableTuple<T>
  : keyof T extends keyof unknown[]
    ? readonly Immutable<T[number]>[]
    : ImmutableTuple<T>

/**
 * A tuple `T`, read-only at every depth. With a constraint on `T`, the compiler would expand `any` without end.
 * @inline
 */
type ImmutableTuple<T> = { readonly [At in keyof T]: Immutable<T[At]> }
