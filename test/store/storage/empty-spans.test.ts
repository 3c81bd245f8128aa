import fc from 'fast-check'
import { expect, test } from 'vitest'
import type { Span } from '../../../src/common/base/descriptor.js'
import type { Key, StorageId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { contains } from '../../../src/common/base/span.js'
import { EmptySpans, nextKey, type TrackedScan } from '../../../src/store/storage/state/empty-spans.js'
import { times } from '../../support/property.js'

const storage = 1 as StorageId
const KEYS = Array.from('abcd') as Key[]
const anyEnd = fc.constantFrom<Key | null>(...KEYS, null)

const step = fc.oneof(
  fc.record({
    kind: fc.constant('write' as const),
    key: fc.constantFrom(...KEYS),
    isDelete: fc.nat(3).map((dice) => dice > 0),
  }),
  fc.record({
    kind: fc.constant('scan' as const),
    start: fc.constantFrom(...KEYS),
    end: anyEnd,
    reverse: fc.boolean(),
    back: fc.nat(3),
    /** Whether the scan reads when it starts, rather than when it completes. */
    isEarly: fc.boolean(),
  }),
  fc.record({ kind: fc.constant('answer' as const), scan: fc.nat(3) }),
)

test('never hides a visible key from a scan, however writes and scans interleave', () => {
  let hidden = 0
  const run = (steps: readonly (typeof step extends fc.Arbitrary<infer T> ? T : never)[]) => {
    const empty = new EmptySpans(limits)
    const records: { key: Key; version: number; isDelete: boolean }[] = []
    const open: { readonly scan: TrackedScan; readonly requested: Span; readonly read: number | null }[] = []
    const visible = (at: number, span: Span): Key[] =>
      KEYS.filter((key) => {
        const newest = records.findLast((each) => each.key === key && each.version <= at)
        return contains(span, key) && newest !== undefined && !newest.isDelete
      })
    for (const each of steps) {
      if (each.kind === 'write') {
        records.push({ key: each.key, version: records.length + 1, isDelete: each.isDelete })
        if (!each.isDelete) empty.onWrite(storage, each.key)
      } else if (each.kind === 'scan') {
        const { start, end, reverse } = each
        if (end !== null && end <= start) continue
        const scan = {
          storage,
          at: Math.max(0, records.length - each.back) as Version,
          reverse,
          span: { start, end },
        }
        const rest = empty.trim(scan)
        const shown = visible(scan.at, scan.span)
        expect(rest === null ? [] : visible(scan.at, rest)).toEqual(shown)
        if (rest === null || rest.start !== start || rest.end !== end) hidden++
        empty.begin(scan)
        open.push({ scan, requested: { start, end }, read: each.isEarly ? records.length : null })
      } else {
        // Besides the records visible at its version, a scan sees other records that exist when it reads.
        const [next] = open.splice(each.scan % Math.max(1, open.length), 1)
        if (next === undefined) continue
        const { scan, requested, read } = next
        const { at, reverse } = scan
        const shown = visible(at, requested)
        const first = reverse ? shown.at(-1) : shown[0]
        const found = first === undefined ? null : reverse ? nextKey(first) : first
        const skipped = reverse
          ? { ...requested, start: found ?? requested.start }
          : { ...requested, end: found ?? requested.end }
        const hasNewer = records
          .slice(0, read ?? records.length)
          .some(({ key, version }) => version > at && contains(skipped, key))
        if (hasNewer) empty.end(scan)
        else empty.markEmpty(scan, found)
      }
    }
  }
  fc.assert(fc.property(fc.array(step, { minLength: 5, maxLength: 60 }), run), times(1_000, 17))
  expect(hidden).toBeGreaterThan(100)
})
