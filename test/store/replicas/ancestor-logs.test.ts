import { describe, expect, it } from 'vitest'
import type { RangeId } from '../../../src/common/base/ids.js'
import type { Lineage, RangeMetadata } from '../../../src/store/kv/types.js'
import { localAncestorLogEnd } from '../../../src/store/replicas/background/snapshots/ancestor-logs.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'
import type { ChangeLogSpan } from '../../../src/store/storage/types.js'
import { v } from './requests.js'

interface Fake {
  readonly range: number
  /** The ranges that it comes from, oldest first, and the versions of the splits. */
  readonly ancestors?: readonly (readonly [range: number, to: number])[]
  readonly clock?: number
  readonly expiryThreshold?: number
  readonly gcThreshold?: number
  readonly hasState?: boolean
}

function bookkeepingOf({
  range,
  ancestors = [],
  clock = 99,
  expiryThreshold = 10,
  gcThreshold = 10,
}: Fake): RangeMetadata {
  const lineage = ancestors.reduce<Lineage | null>(
    (before, [from, to]) => ({ range: from as RangeId, to: v(to), before }),
    null,
  )
  const rest = { clock: v(clock), expiryThreshold: v(expiryThreshold), gcThreshold: v(gcThreshold), lineage }
  return { descriptor: { range }, ...rest } as unknown as RangeMetadata
}

/** Range 5 was split from 4, that from 3, and that from 2. */
const incoming = bookkeepingOf({
  range: 5,
  ancestors: [
    [2, 20],
    [3, 30],
    [4, 40],
  ],
})

function endWithReplicas(fakes: readonly Fake[], hasChangeLogGap: (span: ChangeLogSpan) => boolean = () => false) {
  const replicas = fakes.map((fake) => {
    const replica = { hasState: fake.hasState ?? true, machine: { bookkeeping: bookkeepingOf(fake) } }
    return [fake.range as RangeId, replica as unknown as Replica] as const
  })
  return localAncestorLogEnd(incoming, { replicas: new Map(replicas), state: { hasChangeLogGap } })
}

describe("the ancestors' change logs that a snapshot can omit", () => {
  it.each<[string, number, readonly Fake[]]>([
    [
      'are all of them if the parent range is local',
      40,
      [
        {
          range: 4,
          ancestors: [
            [2, 20],
            [3, 30],
          ],
        },
      ],
    ],
    [
      'are all of them if a child range is local',
      40,
      [
        {
          range: 6,
          ancestors: [
            [2, 20],
            [3, 30],
            [4, 40],
            [5, 50],
          ],
        },
      ],
    ],
    [
      'end where the history of a local relative branches off',
      25,
      [
        {
          range: 7,
          ancestors: [
            [2, 20],
            [3, 25],
          ],
        },
      ],
    ],
    ['end at the clock of a lagging local ancestor', 15, [{ range: 2, clock: 15 }]],
    [
      'are determined by the closest local relative',
      30,
      [{ range: 2 }, { range: 3, ancestors: [[2, 20]] }, { range: 8 }],
    ],
    ['are none if the local ranges are unrelated', 0, [{ range: 8, ancestors: [[9, 50]] }]],
    [
      'are none if the local relative has no state',
      0,
      [
        {
          range: 4,
          ancestors: [
            [2, 20],
            [3, 30],
          ],
          hasState: false,
        },
      ],
    ],
    ['are none if the local relative has a higher session expiry threshold', 0, [{ range: 2, expiryThreshold: 11 }]],
    ['are none if the local relative has a higher GC threshold', 0, [{ range: 2, gcThreshold: 11 }]],
  ])('%s', (_, upTo, fakes) => {
    expect(endWithReplicas(fakes)).toBe(upTo)
  })

  it('are none if one of them has a gap, while gaps elsewhere do not matter', () => {
    const spans: ChangeLogSpan[] = []
    const lacks = (range: number) => (span: ChangeLogSpan) => spans.push(span) > 0 && span.range === range
    expect(endWithReplicas([{ range: 3, ancestors: [[2, 20]] }], lacks(4))).toBe(30)
    expect(spans).toEqual([
      { kind: 'changeLog', range: 2, from: 9, to: 20 },
      { kind: 'changeLog', range: 3, from: 20, to: 30 },
    ])
    expect(endWithReplicas([{ range: 3, ancestors: [[2, 20]] }], lacks(2))).toBe(0)
  })
})
