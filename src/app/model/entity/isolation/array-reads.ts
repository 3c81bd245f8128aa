/**
 * Shortcuts for the array methods that read many items. User code sees an entity's state through proxies, on which the
 * built-in methods convert each index to a string and call up to two traps for it. A shortcut runs on the array itself,
 * and gets each item from `itemAt`, which wraps it as the proxy would.
 */

import { END, StateIterator } from './state-iterator.js'

/** An array of a state. */
export interface ProxiedArray {
  readonly target: object
  readonly proxy: object
  /** Returns what user code gets for an item. */
  itemAt(index: number): unknown
}

/** A shortcut returns this, before it has had any effect, to leave an unusual call to the built-in method. */
export const USE_BUILT_IN = Symbol('use the built-in method')

export type Shortcut<A> = (array: A, args: unknown[]) => unknown

/** Calls the user's callback. */
type Visit = (item: unknown, index: number) => unknown

/**
 * Returns a method that tries the shortcut first. It falls back to `builtIn`, also if it is called on another array.
 */
export function methodOf<A extends ProxiedArray>(array: A, shortcut: Shortcut<A>, builtIn: unknown): unknown {
  return function (this: unknown, ...args: unknown[]) {
    const result = this === array.proxy ? shortcut(array, args) : USE_BUILT_IN
    return result === USE_BUILT_IN ? Reflect.apply(builtIn as () => unknown, this, args) : result
  }
}

export function isInteger(value: unknown): value is number {
  return Number.isInteger(value)
}

/** Resolves the start of a `slice` or `splice`, which counts from the end if it is negative. */
export function absoluteIndex(items: readonly unknown[], index: number): number {
  return index < 0 ? Math.max(0, items.length + index) : Math.min(index, items.length)
}

function itemsOf({ target }: ProxiedArray): unknown[] {
  return target as unknown[]
}

function withCallback(scan: (array: ProxiedArray, visit: Visit) => unknown): Shortcut<ProxiedArray> {
  return (array, [callback, self]) => {
    if (typeof callback !== 'function') return USE_BUILT_IN
    return scan(array, (item, at) => callback.call(self, item, at, array.proxy))
  }
}

/** For the methods that return no item by themselves. */
function scanWith(name: 'every' | 'findIndex' | 'findLastIndex' | 'forEach' | 'map' | 'some') {
  return withCallback((array, visit) => {
    const visitItem: Visit = (_, at) => visit(array.itemAt(at), at)
    return Reflect.apply(Array.prototype[name], array.target, [visitItem])
  })
}

function findWith(name: 'findIndex' | 'findLastIndex') {
  return withCallback((array, matches) => {
    let item: unknown
    const index = itemsOf(array)[name]((_, at) => {
      item = array.itemAt(at)
      return matches(item, at)
    })
    return index < 0 ? undefined : item
  })
}

function filter(array: ProxiedArray, matches: Visit): unknown[] {
  const kept: unknown[] = []
  itemsOf(array).forEach((_, at) => {
    const item = array.itemAt(at)
    if (matches(item, at)) kept.push(item)
  })
  return kept
}

function indexOf(array: ProxiedArray, [wanted, from]: unknown[]): unknown {
  if (wanted === undefined || from !== undefined) return USE_BUILT_IN
  return itemsOf(array).findIndex((_, at) => array.itemAt(at) === wanted)
}

function slice(array: ProxiedArray, [start = 0, end = itemsOf(array).length]: unknown[]): unknown {
  if (!isInteger(start) || !isInteger(end)) return USE_BUILT_IN
  const items = itemsOf(array)
  const first = absoluteIndex(items, start)
  return items.slice(first, end).map((_, at) => array.itemAt(first + at))
}

function includes(array: ProxiedArray, [wanted, from]: unknown[]): unknown {
  if (from !== undefined) return USE_BUILT_IN
  // Unlike `some`, `findIndex` takes a hole for undefined.
  const index = itemsOf(array).findIndex((_, at) => {
    const item = array.itemAt(at)
    return item === wanted || Object.is(item, wanted)
  })
  return index >= 0
}

/** Without an initial value, the built-in method would take an unwrapped item for it. */
function reduce(array: ProxiedArray, args: unknown[]): unknown {
  const [callback, initial] = args
  if (typeof callback !== 'function' || args.length < 2) return USE_BUILT_IN
  return itemsOf(array).reduce((result, _, at) => callback(result, array.itemAt(at), at, array.proxy), initial)
}

function iterate(valueAt: (array: ProxiedArray, index: number) => unknown): Shortcut<ProxiedArray> {
  return (array) => {
    let at = -1
    return new StateIterator(() => {
      at++
      return at < itemsOf(array).length ? valueAt(array, at) : END
    })
  }
}

const iterateItems = iterate((array, at) => array.itemAt(at))

export const ARRAY_READS = new Map<string | symbol, Shortcut<ProxiedArray>>([
  ['entries', iterate((array, at) => [at, array.itemAt(at)])],
  ['every', scanWith('every')],
  ['filter', withCallback(filter)],
  ['find', findWith('findIndex')],
  ['findIndex', scanWith('findIndex')],
  ['findLast', findWith('findLastIndex')],
  ['findLastIndex', scanWith('findLastIndex')],
  ['forEach', scanWith('forEach')],
  ['includes', includes],
  ['indexOf', indexOf],
  ['map', scanWith('map')],
  ['reduce', reduce],
  ['slice', slice],
  ['some', scanWith('some')],
  ['values', iterateItems],
  [Symbol.iterator, iterateItems],
])
