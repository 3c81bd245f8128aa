/**
 * A bucket stores the value `['ann', 'photo']` under `['files', 'heads', 'tuple', 'ann', 'photo']`. So a plain deletion of
 * `['files', 'ann']` would leave it, and one from `['files', 'a']` to `['files', 'm']` would delete everybody's values.
 * Any prefix can be a bucket, so this looks for values under each beginning of a span's bounds.
 */
import { APP_ROWS_SPAN } from '../../common/base/app-keys.js'
import { formatArgument } from '../../common/base/arguments.js'
import type { Span } from '../../common/base/descriptor.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Key } from '../../common/base/ids.js'
import { covers, overlaps } from '../../common/base/span.js'
import type { TupleElement } from '../../common/base/tuple.js'
import type { ClientCore, CoreCallOptions } from '../core.js'
import { encodeKey } from '../data/keys.js'
import { TABLE_KEY_TAG } from '../data/table-keys.js'
import { mapRanges } from '../scans/ranges.js'
import { readAheadOf } from '../scans/read-ahead.js'
import { type SpanOptions, storedSpan } from '../scans/spans.js'
import { BucketLayout, parseHead } from './layout.js'
import type { BucketKey } from './types.js'

type Tuple = readonly TupleElement[]

/** A bound of a span, read as the prefix of a bucket followed by a key in it. */
interface Reading {
  readonly bound: 'prefix' | 'start' | 'end'
  readonly bucket: Tuple
  readonly key: Tuple
}

/** @throws HoldfastError `INVALID_ARGUMENT` if the span lies within a bucket, and would miss or damage its values. */
export async function expectNoBucketValues(
  core: ClientCore,
  options: SpanOptions,
  call: CoreCallOptions,
): Promise<void> {
  const span = storedSpan(options)
  if (covers(APP_ROWS_SPAN, span)) return
  const readings = (['prefix', 'start', 'end'] as const).flatMap((bound) => readingsOf(bound, options[bound]))
  const byBucket = Map.groupBy(readings, ({ bucket }) => encodeKey(bucket))
  await mapRanges(core, [...byBucket.values()], async (group) => {
    if (!(await affectsValues(core, { span, readings: group }, call))) return
    const bucket = formatArgument(group[0]!.bucket)
    const problem = `the span lies within the bucket ${bucket}, whose values are stored under other keys`
    const advice = `use bucket.deleteRange, as in db.bucket(${bucket}).deleteRange({ prefix }), or delete its whole prefix`
    throw new HoldfastError('INVALID_ARGUMENT', `${problem}; ${advice}`)
  })
}

function readingsOf(bound: Reading['bound'], tuple: unknown): Reading[] {
  if (!Array.isArray(tuple) || tuple[0] === TABLE_KEY_TAG) return []
  const group: Tuple | null = Array.isArray(tuple[0]) ? tuple[0] : null
  const elements: Tuple = group === null ? tuple : [...group, ...tuple.slice(1)]
  const lengthMax = Math.min(elements.length - 1, group?.length ?? elements.length)
  return Array.from({ length: lengthMax }, (_, at) => {
    const prefix = elements.slice(0, at + 1)
    return { bound, bucket: group === null ? prefix : [prefix], key: elements.slice(at + 1) }
  })
}

async function affectsValues(
  core: ClientCore,
  { span, readings }: { readonly span: Span; readonly readings: readonly Reading[] },
  call: CoreCallOptions,
): Promise<boolean> {
  try {
    const found = await Promise.all(affectedHeads(span, readings).map((heads) => hasValue(core, heads, call)))
    return found.includes(true)
  } catch (error) {
    // No value has a key that is too large, and every user of a bucket may read all of it.
    if (error instanceof HoldfastError && ['TOO_LARGE', 'PERMISSION_DENIED'].includes(error.code)) return false
    throw error
  }
}

/** The heads of the values that a deletion of `span` would miss or damage, if there is such a bucket. */
function affectedHeads(span: Span, readings: readonly Reading[]): Span[] {
  const layout = new BucketLayout(readings[0]!.bucket)
  const heads = storedSpan(layout.heads({})!)
  const sections = [heads, storedSpan(layout.parts()), storedSpan(layout.uploads())]
  // Deleting all rows is safe, and so is deleting only heads, because sweeps then delete their parts.
  if (covers(heads, span) || sections.every((section) => covers(span, section))) return []
  if (sections.some((section) => overlaps(span, section))) return [heads]
  const asTuple = (key: Tuple): BucketKey => key
  const asString = (key: Tuple): BucketKey => (key.length === 1 && typeof key[0] === 'string' ? key[0] : key)
  const forms = readings.every(({ key }) => typeof asString(key) === 'string') ? [asTuple, asString] : [asTuple]
  return forms.flatMap((form) => {
    const selected = layout.heads(Object.fromEntries(readings.map(({ bound, key }) => [bound, form(key)])))
    return selected === null ? [] : storedSpan(selected)
  })
}

async function hasValue(core: ClientCore, heads: Span, call: CoreCallOptions): Promise<boolean> {
  if (!(await core.mayRead(heads, call))) return false
  const pages = readAheadOf(core, { ...call, isOptional: true })
  for (let start: Key | null = heads.start; start !== null;) {
    const { rows, resume } = await pages.read({ start, end: heads.end, reverse: false, keysOnly: false, limit: 1 })
    if (rows.length > 0) return parseHead(rows[0]!) !== null
    start = resume
  }
  return false
}
