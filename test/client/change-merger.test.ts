import { describe, expect, it } from 'vitest'
import { ChangeMerger, type SegmentPage } from '../../src/client/changes/merger.js'
import type { Key, Version } from '../../src/common/base/ids.js'
import { LAST_VERSION } from '../../src/common/base/version.js'

const SIZE = { changesMax: 100, bytesMax: 100_000 }
const historyAt = (version: number) => ({ version: version as Version, digest: 0 })

function page(end: string, version: number, more: { split: number; keys?: string; mergedFrom?: string }): SegmentPage {
  const { split, keys = '', mergedFrom } = more
  return {
    end: end as Key,
    version: version as Version,
    history: historyAt(version),
    splitVersion: split as Version,
    changes: [...keys].map((key) => ({ key: key as Key, version: 25 as Version, codec: 'bytes', value: null })),
    merged: mergedFrom === undefined ? undefined : { version: 20 as Version, rangeStart: mergedFrom as Key },
  }
}

describe('after ranges have merged at version 20, a batch at version 25 across their boundary', () => {
  it.each([
    ['is gone', page('z', 40, { split: LAST_VERSION, keys: 'n', mergedFrom: 'a' }), 1],
    ['has returned through a later split', page('z', 40, { split: 30, keys: 'n', mergedFrom: 'm' }), 2],
  ])('is delivered whole if the boundary %s', (_, rest, segments) => {
    const frontier = ['a', 'm'].map((start) => ({ start: start as Key, after: 10 as Version, history: historyAt(10) }))
    const merger = new ChangeMerger({ frontier, end: 'z' as Key })
    const [left, right] = merger.segments
    merger.receive(right!, page('z', 15, { split: 5 }))
    merger.receive(left!, page('m', 40, { split: 1, keys: 'b', mergedFrom: 'a' }))
    expect(merger.take(SIZE)).toEqual([])
    merger.receive(right!, rest)
    expect(merger.take(SIZE).map(({ key }) => key)).toEqual(['b', 'n'])
    expect(merger.frontier.map(({ after }) => after)).toEqual(Array(segments).fill(40))
  })
})

it('holds such a batch back although the segment between its keys has passed it while parked', () => {
  const frontier = [...'agm'].map((start) => ({ start: start as Key, after: 10 as Version, history: historyAt(10) }))
  const merger = new ChangeMerger({ frontier, end: 'z' as Key })
  const [left, middle, right] = merger.segments
  merger.receive(middle!, page('m', 15, { split: 5 }))
  merger.receive(right!, page('z', 15, { split: 5 }))
  middle!.upTo = 40 as Version
  merger.receive(left!, page('g', 40, { split: 1, keys: 'b', mergedFrom: 'a' }))
  expect(merger.take(SIZE)).toEqual([])
  expect(merger.awaitsReports).toBe(true)
})
