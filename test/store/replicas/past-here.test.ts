import { describe, expect, it } from 'vitest'
import type { RangeId } from '../../../src/common/base/ids.js'
import type { Bookkeeping, Lineage } from '../../../src/store/kv/types.js'
import type { Replica } from '../../../src/store/replicas/replica.js'
import { localAncestorLogEnd } from '../../../src/store/replicas/snapshots/ancestor-logs.js'
import type { ChangeLogSpan } from '../../../src/store/storage/types.js'
import { v } from './requests.js'

interface Fake {
  readonly range: number
  /** The ranges that it comes from, oldest first, and the versions of the splits. */
  readonly past?: readonly (readonly [range: number, to: number])[]
  readonly clock?: number
  readonly sessionFloor?: number
  readonly collectionFloor?: number
  readonly hasState?: boolean
}

function bookkeepingOf({ range, past = [], clock = 99, sessionFloor = 10, collectionFloor = 10 }: Fake): Bookkeeping {
  const lineage = past.reduce<Lineage | null>(
    (before, [from, to]) => ({ range: from as RangeId, to: v(to), before }),
    null,
  )
  const rest = { clock: v(clock), sessionFloor: v(sessionFloor), collectionFloor: v(collectionFloor), lineage }
  return { descriptor: { range }, ...rest } as unknown as Bookkeeping
}

/** Range 5 was split from 4, that from 3, and that from 2. */
const incoming = bookkeepingOf({
  range: 5,
  past: [
    [2, 20],
    [3, 30],
    [4, 40],
  ],
})

function here(fakes: readonly Fake[], hasChangeLogGap: (span: ChangeLogSpan) => boolean = () => false) {
  const replicas = fakes.map((fake) => {
    const replica = { hasState: fake.hasState ?? true, machine: { bookkeeping: bookkeepingOf(fake) } }
    return [fake.range as RangeId, replica as unknown as Replica] as const
  })
  return localAncestorLogEnd(incoming, { replicas: new Map(replicas), state: { hasChangeLogGap } })
}

describe('the journals that a range inherits are on a node already', () => {
  it.each<[string, number, readonly Fake[]]>([
    [
      'all, with the range that it was split from',
      40,
      [
        {
          range: 4,
          past: [
            [2, 20],
            [3, 30],
          ],
        },
      ],
    ],
    [
      'all, with one that was split from it',
      40,
      [
        {
          range: 6,
          past: [
            [2, 20],
            [3, 30],
            [4, 40],
            [5, 50],
          ],
        },
      ],
    ],
    [
      'up to the split that parted them',
      25,
      [
        {
          range: 7,
          past: [
            [2, 20],
            [3, 25],
          ],
        },
      ],
    ],
    ['up to where an ancestor has arrived here', 15, [{ range: 2, clock: 15 }]],
    ['as far as with the closest of several', 30, [{ range: 2 }, { range: 3, past: [[2, 20]] }, { range: 8 }]],
    ['none, with ranges of another past', 0, [{ range: 8, past: [[9, 50]] }]],
    [
      'none, with a replica without a state',
      0,
      [
        {
          range: 4,
          past: [
            [2, 20],
            [3, 30],
          ],
          hasState: false,
        },
      ],
    ],
    ['none, if the other one has forgotten more requests', 0, [{ range: 2, sessionFloor: 11 }]],
    ['none, if the other one has collected more versions', 0, [{ range: 2, collectionFloor: 11 }]],
  ])('%s', (_, upTo, fakes) => {
    expect(here(fakes)).toBe(upTo)
  })

  it('none, if one of them is damaged, but other damage does not matter', () => {
    const spans: ChangeLogSpan[] = []
    const lacks = (range: number) => (span: ChangeLogSpan) => spans.push(span) > 0 && span.range === range
    expect(here([{ range: 3, past: [[2, 20]] }], lacks(4))).toBe(30)
    expect(spans).toEqual([
      { kind: 'changeLog', range: 2, from: 9, to: 20 },
      { kind: 'changeLog', range: 3, from: 20, to: 30 },
    ])
    expect(here([{ range: 3, past: [[2, 20]] }], lacks(2))).toBe(0)
  })
})
