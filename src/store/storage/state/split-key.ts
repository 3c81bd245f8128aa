import type { Span } from '../../../common/base/descriptor.js'
import { keyGroupOf, nextKeyGroup } from '../../../common/base/key-group.js'
import type { Key, StorageId } from '../../../common/base/ids.js'
import type { DbRow, SplitEstimate, StateDb } from '../types.js'
import { recordBounds } from './bounds.js'
import type { DbReader } from './db-reader.js'
import { readRecord } from './read-record.js'

const STEPS_MAX = 40
const TOLERANCE = 0.05
/** Keys are averaged as numbers of this many bytes, behind their common prefix. */
const DIGITS = 6

/** The size of a span, or its first or last key. */
interface Question {
  readonly asks: 'size' | 'first' | 'last'
  readonly span: Span
}

type Search<T> = Generator<Question, T, unknown>

/** Null: the database could not be read. That is left to those who need the records. */
export function halve(
  { db, reader }: { db: Pick<StateDb, 'size' | 'range'>; reader: Pick<DbReader, 'read'> },
  { storage, span, aboveBytes }: { storage: StorageId; span: Span; aboveBytes: number },
  done: (halving: SplitEstimate | null) => void,
): void {
  const search = findCut(span, aboveBytes)
  const goOn = (error: unknown, answer?: unknown): void => {
    if (error !== null) return done(null)
    const { value, done: isDone } = search.next(answer)
    if (isDone) return done(value)
    const bounds = recordBounds({ storage, span: value.span })
    if (value.asks === 'size') return reader.read<number>(bounds, (answer) => db.size(bounds, answer), goOn)
    const page = { ...bounds, reverse: value.asks === 'last', limit: 1, bytesMax: 1 }
    reader.read<readonly DbRow[]>(
      bounds,
      (answer) => db.range(page, answer),
      (failure, [row]) => {
        let key: Key | undefined
        try {
          key = row && readRecord(row).key
        } catch (damage) {
          return goOn(damage)
        }
        goOn(failure, key)
      },
    )
  }
  goOn(null)
}

/** Of the boundaries before and behind the middle key, or its group, the one that leaves the halves more alike. */
function* findCut({ start, end }: Span, aboveBytes: number): Search<SplitEstimate> {
  const bytes = yield* sizeOf({ start, end })
  const middle = bytes > aboveBytes ? yield* findMiddle({ start, end }, bytes) : undefined
  if (middle === undefined) return { bytes, split: null }
  const group = keyGroupOf(middle)
  const behind = group === null ? (`${middle}\0` as Key) : nextKeyGroup(group)
  const next = end === null || behind < end ? yield* keyOf('first', { start: behind, end }) : undefined
  let split = { key: group ?? middle, smallerBytes: 0 }
  for (const at of [split.key, next && (keyGroupOf(next) ?? next)]) {
    if (at === undefined || at <= start) continue
    const before = yield* sizeOf({ start, end: at })
    const smallerBytes = Math.min(before, bytes - before)
    if (smallerBytes > split.smallerBytes) split = { key: at, smallerBytes }
  }
  return { bytes, split }
}

/** Bisection. Both ends are always keys that exist, so long common prefixes and empty stretches cost no steps. */
function* findMiddle({ start, end }: Span, bytes: number): Search<Key | undefined> {
  let low = yield* keyOf('first', { start, end })
  let high = yield* keyOf('last', { start, end })
  for (let step = 0; step < STEPS_MAX && low !== undefined && high !== undefined && low < high; step++) {
    const guess = between(low, high)
    const share = (yield* sizeOf({ start, end: guess })) / bytes
    if (share > 0.5 + TOLERANCE) high = yield* keyOf('last', { start, end: guess })
    else low = yield* keyOf('first', { start: guess, end })
    if (Math.abs(share - 0.5) <= TOLERANCE) break
  }
  return low
}

/** Above `low`, and at most `high`. */
function between(low: Key, high: Key): Key {
  let common = 0
  while (low[common] === high[common]) common++
  const numberOf = (key: Key) => Buffer.from(key.slice(common).padEnd(DIGITS, '\0'), 'latin1').readUIntBE(0, DIGITS)
  const digits = Buffer.alloc(DIGITS)
  digits.writeUIntBE(Math.ceil((numberOf(low) + numberOf(high)) / 2), 0, DIGITS)
  const key = (low.slice(0, common) + digits.toString('latin1')) as Key
  return key < high ? key : high
}

function* sizeOf(span: Span): Search<number> {
  return (yield { asks: 'size', span }) as number
}

function* keyOf(asks: 'first' | 'last', span: Span): Search<Key | undefined> {
  return (yield { asks, span }) as Key | undefined
}
