import type { Span } from '../../../common/base/descriptor.js'
import type { Key, StorageId } from '../../../common/base/ids.js'
import { keyGroupOf, nextKeyGroup } from '../../../common/base/key-group.js'
import { keyPrefixes } from '../../../common/base/key-prefixes.js'
import type { DbRow, SplitEstimate, StateDb } from '../types.js'
import { recordBounds } from './bounds.js'
import type { DbReader } from './db-reader.js'
import { readRecord } from './read-record.js'

// Finds the key at which to split a range, by binary search on LevelDB's size estimates instead of a scan. The search
// is written as generators, which yield each read that they need. `estimateSplit` performs the read and resumes them.

const STEPS_MAX = 40
/** The search stops at a key that has between 45 % and 55 % of the bytes before it. */
const TOLERANCE = 0.05
/** To get a shorter key, a split may move by this fraction of its smaller side. */
const SHORTENING_FRACTION = 1 / 16
/** To average two keys, this many bytes after their common prefix are treated as a number. */
const DIGITS = 6

/** A database read that the search yields to `estimateSplit`: the size of a span, or its first or last key. */
interface Probe {
  readonly kind: 'size' | 'first' | 'last'
  readonly span: Span
}

type Search<T> = Generator<Probe, T, unknown>

/**
 * Estimates the size of a span and, if it exceeds `aboveBytes`, finds a key that splits it about evenly. Yields null if
 * a read fails; reporting corruption is left to reads that need the records.
 */
export function estimateSplit(
  { db, reader }: { db: Pick<StateDb, 'size' | 'range'>; reader: Pick<DbReader, 'read'> },
  { storage, span, aboveBytes }: { storage: StorageId; span: Span; aboveBytes: number },
  done: (estimate: SplitEstimate | null) => void,
): void {
  const search = findSplit(span, aboveBytes)
  const proceed = (error: unknown, result?: unknown): void => {
    if (error !== null) return done(null)
    const { value, done: isDone } = search.next(result)
    if (isDone) return done(value)
    const bounds = recordBounds({ storage, span: value.span })
    if (value.kind === 'size') return reader.read<number>(bounds, (result) => db.size(bounds, result), proceed)
    const page = { ...bounds, reverse: value.kind === 'last', limit: 1, bytesMax: 1 }
    reader.read<readonly DbRow[]>(
      bounds,
      (result) => db.range(page, result),
      (failure, [row]) => {
        let key: Key | undefined
        try {
          key = row && readRecord(row).key
        } catch (decodeError) {
          return proceed(decodeError)
        }
        proceed(failure, key)
      },
    )
  }
  proceed(null)
}

/**
 * Finds the middle key, and splits before or after it, whichever is more even. If that key belongs to a key group (keys
 * that must stay in one range), the split goes before or after the whole group.
 */
function* findSplit({ start, end }: Span, aboveBytes: number): Search<SplitEstimate> {
  const bytes = yield* sizeOf({ start, end })
  const middle = bytes > aboveBytes ? yield* findMiddle({ start, end }, bytes) : undefined
  if (middle === undefined) return { bytes, split: null }
  const group = keyGroupOf(middle)
  const after = group === null ? (`${middle}\0` as Key) : nextKeyGroup(group)
  const next = end === null || after < end ? yield* findKey('first', { start: after, end }) : undefined
  let split = { key: group ?? middle, smallerBytes: 0 }
  for (const key of [split.key, next && (keyGroupOf(next) ?? next)]) {
    if (key === undefined || key <= start) continue
    const before = yield* sizeOf({ start, end: key })
    const smallerBytes = Math.min(before, bytes - before)
    if (smallerBytes > split.smallerBytes) split = { key: key, smallerBytes }
  }
  const key = yield* shorten(split.key, { start, slackBytes: SHORTENING_FRACTION * split.smallerBytes })
  return { bytes, split: { ...split, key } }
}

/** Finds, by bisection, the shortest beginning of `key` that has less than `slackBytes` between itself and the key. */
function* shorten(key: Key, { start, slackBytes }: { start: Key; slackBytes: number }): Search<Key> {
  const prefixes = [...keyPrefixes(key)].filter((prefix) => prefix > start)
  let low = 0
  let high = prefixes.length
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    const movedBytes = yield* sizeOf({ start: prefixes[middle]!, end: key })
    if (movedBytes < slackBytes) high = middle
    else low = middle + 1
  }
  return prefixes[low] ?? key
}

/**
 * Finds the middle key by bisection on size estimates. Both ends are always existing keys, so long common prefixes and
 * empty stretches cost no steps.
 */
function* findMiddle({ start, end }: Span, bytes: number): Search<Key | undefined> {
  let low = yield* findKey('first', { start, end })
  let high = yield* findKey('last', { start, end })
  for (let step = 0; step < STEPS_MAX && low !== undefined && high !== undefined && low < high; step++) {
    const guess = midpoint(low, high)
    const fraction = (yield* sizeOf({ start, end: guess })) / bytes
    if (fraction > 0.5 + TOLERANCE) high = yield* findKey('last', { start, end: guess })
    else low = yield* findKey('first', { start: guess, end })
    if (Math.abs(fraction - 0.5) <= TOLERANCE) break
  }
  return low
}

/** Returns a key about halfway between the two, with low < key <= high. */
function midpoint(low: Key, high: Key): Key {
  let common = 0
  while (low[common] === high[common]) common++
  const numberOf = (key: Key) => Buffer.from(key.slice(common).padEnd(DIGITS, '\0'), 'latin1').readUIntBE(0, DIGITS)
  const digits = Buffer.alloc(DIGITS)
  digits.writeUIntBE(Math.ceil((numberOf(low) + numberOf(high)) / 2), 0, DIGITS)
  const key = (low.slice(0, common) + digits.toString('latin1')) as Key
  return key < high ? key : high
}

function* sizeOf(span: Span): Search<number> {
  return (yield { kind: 'size', span }) as number
}

function* findKey(kind: 'first' | 'last', span: Span): Search<Key | undefined> {
  return (yield { kind, span }) as Key | undefined
}
