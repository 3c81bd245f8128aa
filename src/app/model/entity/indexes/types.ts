/**
 * The types that derive an index's paths and rows from the type of an entity's state. In the recursive ones, the length
 * of the tuple `Depth` counts the names so far, and `MayCross` is true until a path has entered a collection.
 */

/** A value that an index can sort by. */
export type IndexValue = string | number | bigint | boolean | Date | Uint8Array

/** The containers that the path of an index can cross. */
export type Collection<Item = unknown> = readonly Item[] | ReadonlySet<Item> | ReadonlyMap<unknown, Item>

/** What a path yields that ends at a `T`: the keys of a map, the items of an array or set, or else the value itself. */
export type Members<T> = T extends ReadonlyMap<infer Key, unknown> ? Key : T extends Collection<infer Item> ? Item : T

/** The paths of up to four names that lead from a `T` to values that an index can sort by. */
export type KeyPath<T, Depth extends unknown[] = [], MayCross = true> = Depth['length'] extends 4
  ? never
  : T extends IndexValue
    ? never
    : T extends Collection<infer Item>
      ? MayCross extends true
        ? KeyPath<Item, Depth, false>
        : never
      : {
          [Name in keyof T & string]:
            | (NonNullable<MayCross extends true ? Members<T[Name]> : T[Name]> extends IndexValue ? Name : never)
            | `${Name}.${KeyPath<NonNullable<T[Name]>, [...Depth, 0], MayCross>}`
        }[keyof T & string]

/** The paths of up to four names that lead from a `T` through nested objects. */
export type IncludedPath<T, Depth extends unknown[] = []> = Depth['length'] extends 4
  ? never
  : T extends IndexValue | Collection
    ? never
    : {
        [Name in keyof T & string]: Name | `${Name}.${IncludedPath<NonNullable<T[Name]>, [...Depth, 0]>}`
      }[keyof T & string]

/** The type at a path of a `T`. */
export type ValueAt<T, Path, MayCross = true> =
  T extends Collection<infer Item>
    ? MayCross extends true
      ? ValueAt<Item, Path, false>
      : undefined
    : Path extends `${infer Name extends keyof T & string}.${infer Rest}`
      ? ValueAt<T[Name], Rest, MayCross>
      : Path extends keyof T
        ? T[Path]
        : undefined

/** An index over the states `S` of an entity type. Its fields must be in the initial state, if only as null. */
export interface EntityIndex<S> {
  /**
   * The fields by which the index is sorted, such as `'status'` or `'seller.country'`. An entity is not in the index if
   * one of them is null or missing. A Date is sorted as its milliseconds. The values may take 1 KiB together.
   *
   * The paths may cross one array, set or map, as `'bids.user'` does, or end at it, as `'tags'` does. The entity then has
   * an entry for each distinct value. A path that ends at a map yields its keys.
   */
  readonly on: readonly ([S] extends [never] ? string : KeyPath<S>)[]
  /**
   * Further fields to return with each row, at most 16 KiB together. Changing one rewrites the entity's entries.
   *
   * @defaultValue none
   */
  readonly include?: readonly ([S] extends [never] ? string : IncludedPath<S>)[]
}

/** The part of an entity type that tells the compiler about its indexes `X`. */
export interface Indexed<X = unknown> {
  /** Carries the declarations for the compiler. It is undefined at run time. @diagnostic */
  readonly indexTypes?: X
}

/** The values that some paths yield in a state `S`, in order. */
export type ValuesAt<S, Paths extends readonly unknown[]> = {
  readonly [At in keyof Paths]: NonNullable<Members<ValueAt<S, Paths[At]>>>
}

/** The values by which the declaration `Index` sorts the states `S`. */
export type IndexValues<S, Index> = Index extends { readonly on: infer Paths extends readonly unknown[] }
  ? ValuesAt<S, Paths>
  : never

/** The paths that the declaration `Index` lists in `on` or in `include`. */
export type PathsIn<Index, List extends string> =
  Index extends Readonly<Record<List, readonly (infer Path extends string)[]>> ? Path : never

/** A row of an index: the entity's `id`, and each indexed or included field under its path. */
export type IndexRow<S, Index> = {
  readonly [Path in 'id' | PathsIn<Index, 'on'> | PathsIn<Index, 'include'>]: Path extends 'id'
    ? string
    : Path extends PathsIn<Index, 'on'>
      ? NonNullable<Members<ValueAt<S, Path>>>
      : ValueAt<S, Path>
}
